// Enforces network policy on service connections that arrive from other nodes.

import type { NodeId } from "../../lib/index.ts";
import type { PolicyRefusal } from "./discovery-status.ts";
import type { DiscoveryService, DiscoveryTask, IpProtocol } from "./discovery-table.ts";
import { findPolicyDenial } from "./network-policy.ts";
import { findPodDenial } from "./pod-policy.ts";
import { isPublished } from "./published-ranges.ts";
import type { ServiceConnection, TaskDestination } from "./service-connection.ts";
import {
  type ServiceDirectory,
  type ServiceTask,
  selectTargetTasks,
  targetPortOf,
} from "./service-directory.ts";

export type ConnectionAuthorization =
  | {
      readonly kind: "admitted";
      readonly task: DiscoveryTask;
      readonly destination: TaskDestination;
    }
  | { readonly kind: "absent" }
  /** `unknownSource` is provisional: the source node may learn of a task before this one does. */
  | ({ readonly kind: "refused" | "unknownSource" } & Omit<PolicyRefusal, "count">);

type PeerContext = {
  /** The nodes that the peer's certificate identifies. */
  readonly nodes: readonly NodeId[];
  /** No daemon is keeping the table up to date. */
  readonly isUnattended: boolean;
};

/** Authorizes a connection against the local table, without trusting the source node's claims. */
export function authorizeConnection(
  directory: ServiceDirectory,
  connection: ServiceConnection,
  context: PeerContext,
): ConnectionAuthorization {
  const { protocol, port } = connection;
  const entry = directory.entries.get(connection.to);
  if (entry === undefined) return { kind: "absent" };
  const refusal = checkPolicy(directory, connection, entry.service, context);
  if (refusal !== undefined) return refusal;
  // A proxy whose daemon is down may request a task that has since been replaced.
  const task =
    entry.tasks.find(({ id }) => id === connection.task) ??
    selectTargetTasks(entry, protocol, port).find(({ here }) => here !== undefined);
  const destination = task && findDestination(task, protocol, port);
  if (task === undefined || destination === undefined) return { kind: "absent" };
  const denial = findPodDenial(directory, findSource(directory, connection), task, connection);
  return denial ? { kind: "refused", ...denial } : { kind: "admitted", task, destination };
}

/** A task that a proxy without a daemon does not know counts as its predecessor in the slot. */
function findSource(
  directory: ServiceDirectory,
  { caller }: ServiceConnection,
): ServiceTask | undefined {
  if (caller.kind !== "task") return undefined;
  const predecessor = directory.entries.get(caller.address)?.tasks[0];
  return directory.tasks.get(caller.task) ?? (predecessor && directory.tasks.get(predecessor.id));
}

function checkPolicy(
  directory: ServiceDirectory,
  { caller, protocol, port }: ServiceConnection,
  to: DiscoveryService,
  { nodes, isUnattended }: PeerContext,
): ConnectionAuthorization | undefined {
  const refuse = (from: string, why: PolicyRefusal["why"] | undefined) =>
    why && ({ kind: "refused", from, to: to.key, why } as const);
  switch (caller.kind) {
    case "outside":
      return isPublished(to, protocol, port) ? undefined : { kind: "absent" };
    case "machine": {
      const isAllowed = nodes.some((node) => directory.findHostDenial(node, to) === undefined);
      return isAllowed
        ? undefined
        : { kind: "unknownSource", from: "machine", to: to.key, why: "not_allowed" };
    }
    case "task": {
      const known = directory.tasks.get(caller.task);
      if (known !== undefined) {
        const { task, service } = known;
        const isVerified = nodes.includes(task.nodeId) && task.address === caller.address;
        return refuse(service.key, isVerified ? findPolicyDenial(service, to) : "unproven");
      }
      const from = directory.entries.get(caller.address)?.service;
      // Without a daemon, new tasks never reach the table. The slot's address is still valid.
      if (isUnattended && from !== undefined) return refuse(from.key, findPolicyDenial(from, to));
      return { kind: "unknownSource", from: from?.key ?? "machine", to: to.key, why: "unproven" };
    }
  }
}

/** Finds the real address of a local task's port. Undefined if it has no such port. */
export function findDestination(
  task: Pick<DiscoveryTask, "here" | "targets">,
  protocol: IpProtocol,
  port: number,
): TaskDestination | undefined {
  const { address, sockets = [] } = task.here ?? {};
  const target = targetPortOf(task, protocol, port);
  if (target === undefined) return undefined;
  if (address !== undefined) return { address, port: target };
  const socket = sockets.find((each) => each.protocol === protocol && each.target === target);
  return socket && { address: socket.address, port: socket.port };
}
