// Decides which of the ports that a service asks for a node leaves to its host.

import {
  listSharedPorts,
  type PortClaim,
  portsConflict,
} from "../../model/spec/network/port-claims.ts";
import {
  formatAssignCommand,
  isPortAssigned,
  listReservations,
} from "../../model/state/admission/port-owners.ts";
import { defaultSshPort } from "../../model/state/admission/reserved-ports.ts";
import { isRestrictedNamespace } from "../../model/state/admission/restricted-namespaces.ts";
import type { ClusterState } from "../../model/state/index.ts";
import type { HostPort, PortHistory } from "./port-history.ts";

export type PortFacts = { readonly state: ClusterState; readonly history: PortHistory };

export function isSshPort({ ssh }: PortHistory, port: HostPort): boolean {
  const isDefault = port.protocol === "tcp" && port.published === defaultSshPort;
  return isDefault || ssh.some((listener) => portsConflict(listener, port));
}

/** Whether a namespace gets a port once the process that holds it lets go. */
export function mayInherit(
  { state, history }: PortFacts,
  namespace: string,
  port: HostPort,
): boolean {
  if (isPortAssigned(state, namespace, port)) return true;
  if (isSshPort(history, port)) return false;
  if (listReservations(state).some((reserved) => portsConflict(reserved, port))) return false;
  return !isRestrictedNamespace(state, namespace);
}

/** The single ports of a request that stay closed on this node. */
export function listWithheldPorts(
  facts: PortFacts,
  namespace: string,
  requested: PortClaim,
): readonly HostPort[] {
  const { state, history } = facts;
  const ssh = history.ssh.flatMap((listener) =>
    listener.wasPublished ? [] : listSharedPorts(requested, listener),
  );
  const foreign = history.foreign.flatMap((held) =>
    listSharedPorts(requested, held).filter(
      // A namespace that was refused stays refused, even if its token has been revoked since.
      (port) => held.namespace === namespace || !mayInherit(facts, namespace, port),
    ),
  );
  const distinct = new Map([...ssh, ...foreign].map((port) => [port.published, port]));
  return [...distinct.values()].filter((port) => !isPortAssigned(state, namespace, port));
}

/** Says why a port is closed, as the rest of a sentence about it, and what to do. */
export function explainClosedPort(
  { state, history }: PortFacts,
  namespace: string,
  port: HostPort,
) {
  if (!isSshPort(history, port))
    return {
      cause: "was taken by another process, and stays closed so that it can restart",
      remedy: `Publish another port, or have an admin assign this one: ${formatAssignCommand(port, namespace)}`,
    };
  const assignment = isPortAssigned(state, namespace, port)
    ? ""
    : `, then have an admin assign this one: ${formatAssignCommand(port, namespace)}`;
  return {
    cause: "is the host's SSH port",
    remedy: `Publish another port. Or move SSH to another port and check that you can log in there${assignment}`,
  };
}
