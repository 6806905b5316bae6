// Enforces network policy on service connections that arrive from other nodes.

import type { NodeId } from "../../lib/index.ts";
import type { Call, Destination } from "./call.ts";
import { type Directory, takers } from "./directory.ts";
import type { NamedService, NamedTask, Protocol } from "./name-table.ts";
import type { Refusal } from "./names-status.ts";
import { isPublished } from "./openings.ts";
import { barrierBetween } from "./reach.ts";

export type Verdict =
  | { readonly kind: "admitted"; readonly task: NamedTask; readonly destination: Destination }
  | { readonly kind: "absent" }
  /** `unknownSource` is provisional: the source node may learn of a task before this one does. */
  | ({ readonly kind: "refused" | "unknownSource" } & Omit<Refusal, "count">);

type Circumstances = {
  /** The nodes that the peer's certificate identifies. */
  readonly nodes: readonly NodeId[];
  /** No daemon is keeping the table up to date. */
  readonly isUnattended: boolean;
};

/** Authorizes a connection against the local table, without trusting the source node's claims. */
export function judgeCall(directory: Directory, call: Call, circumstances: Circumstances): Verdict {
  const { protocol, port } = call;
  const entry = directory.entries.get(call.to);
  if (entry === undefined) return { kind: "absent" };
  const refusal = refusalOf(directory, call, entry.service, circumstances);
  if (refusal !== undefined) return refusal;
  // A proxy whose daemon is down may request a task that has since been replaced.
  const task =
    entry.tasks.find(({ id }) => id === call.task) ??
    takers(entry, protocol, port).find(({ here }) => here !== undefined);
  const destination = task && destinationOf(task, protocol, port);
  return task && destination ? { kind: "admitted", task, destination } : { kind: "absent" };
}

function refusalOf(
  directory: Directory,
  { caller, protocol, port }: Call,
  to: NamedService,
  { nodes, isUnattended }: Circumstances,
): Verdict | undefined {
  const refused = (from: string, why: Refusal["why"] | undefined) =>
    why && ({ kind: "refused", from, to: to.key, why } as const);
  switch (caller.kind) {
    case "outside":
      return isPublished(to, protocol, port) ? undefined : { kind: "absent" };
    case "machine": {
      const isLetIn = nodes.some((node) => directory.barrierForMachine(node, to) === undefined);
      return isLetIn
        ? undefined
        : { kind: "unknownSource", from: "machine", to: to.key, why: "not_allowed" };
    }
    case "task": {
      const known = directory.tasks.get(caller.task);
      if (known !== undefined) {
        const { task, service } = known;
        const isProven = nodes.includes(task.nodeId) && task.address === caller.address;
        return refused(service.key, isProven ? barrierBetween(service, to) : "unproven");
      }
      const from = directory.entries.get(caller.address)?.service;
      // Without a daemon, new tasks never reach the table. The slot's address is still valid.
      if (isUnattended && from !== undefined) return refused(from.key, barrierBetween(from, to));
      return { kind: "unknownSource", from: from?.key ?? "machine", to: to.key, why: "unproven" };
    }
  }
}

/** Finds the real address of a local task's port. Undefined if it has no such port. */
export function destinationOf(
  task: NamedTask,
  protocol: Protocol,
  port: number,
): Destination | undefined {
  const { address, sockets = [] } = task.here ?? {};
  if (address !== undefined) return { address, port };
  const socket = sockets.find((each) => each.protocol === protocol && each.target === port);
  return socket && { address: socket.address, port: socket.port };
}
