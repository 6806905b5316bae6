// Queries on the ownership records of ports, and the messages about them.

import { filterIndex } from "../../../lib/map-index.ts";
import { parseBindAddress } from "../../spec/network/port-address.ts";
import { containsPort, type PortClaim } from "../../spec/network/port-claims.ts";
import type { ClusterState } from "../cluster-state.ts";
import { parsePort } from "./overlap.ts";
import type { Ownership } from "./resource.ts";

type WithOwners = Pick<ClusterState, "owners">;
type OwnedPort = Ownership & NonNullable<ReturnType<typeof parsePort>>;

const portRecords = filterIndex(({ kind }: Ownership) => kind === "port");
const parsed = new WeakMap<object, ReadonlyMap<string | null, readonly OwnedPort[]>>();

export function listOwnedPorts(
  { owners }: WithOwners,
  namespace: string | null,
): readonly OwnedPort[] {
  if (owners === undefined) return [];
  const records = portRecords(owners);
  const byNamespace = parsed.getOrInsertComputed(records, () => {
    const ports = [...records.values()].flatMap((record) => {
      const port = parsePort(record.name);
      if (port === undefined) return [];
      // The name has an IPv6 address in brackets.
      return { ...record, ...port, address: port.address && parseBindAddress(port.address) };
    });
    return Map.groupBy(ports, (port) => port.namespace);
  });
  return byNamespace.get(namespace) ?? [];
}

/** The ports that an admin has reserved for the hosts' own programs. */
export function listReservations(state: WithOwners): readonly OwnedPort[] {
  return listOwnedPorts(state, null).filter(({ isExplicit }) => isExplicit);
}

/** Whether an admin has assigned a port to the namespace. Deploying as an admin does not. */
export function isPortAssigned(state: WithOwners, namespace: string, port: PortClaim): boolean {
  return listOwnedPorts(state, namespace).some(
    (owned) => owned.isExplicit && containsPort(owned, port),
  );
}

export function formatAssignCommand({ published, protocol }: PortClaim, namespace: string): string {
  return `skein owner set port ${published}/${protocol} ${namespace}`;
}

export type PortRequest = {
  readonly subject: string;
  readonly namespace: string;
  readonly port: PortClaim;
};

export const reservedByAdmin = "an admin has reserved it on every node";

export function formatPortRefusal(
  { subject, namespace, port }: PortRequest,
  cause: string,
): string {
  const remedy = `Publish another port, or have an admin assign this one: ${formatAssignCommand(port, namespace)}`;
  return `${subject} cannot publish port ${port.published}/${port.protocol}: ${cause}. ${remedy}`;
}
