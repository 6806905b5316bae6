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
  /** `unheard`: for now. The calling node may know of a task a moment before this one does. */
  | ({ readonly kind: "refused" | "unheard" } & Omit<Refusal, "count">);

type Circumstances = {
  /** The nodes that the caller's certificate names. */
  readonly nodes: readonly NodeId[];
  /** No daemon keeps the table up to date. */
  readonly isUnattended: boolean;
};

/** The called end's own look at a call: it takes the calling node's word for nothing. */
export function judgeCall(directory: Directory, call: Call, circumstances: Circumstances): Verdict {
  const { protocol, port } = call;
  const entry = directory.entries.get(call.to);
  if (entry === undefined) return { kind: "absent" };
  const refusal = refusalOf(directory, call, entry.service, circumstances);
  if (refusal !== undefined) return refusal;
  // A proxy whose daemon is away asks for tasks that were replaced meanwhile.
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
        : { kind: "unheard", from: "machine", to: to.key, why: "not_allowed" };
    }
    case "task": {
      const known = directory.tasks.get(caller.task);
      if (known !== undefined) {
        const { task, service } = known;
        const isProven = nodes.includes(task.nodeId) && task.address === caller.address;
        return refused(service.key, isProven ? barrierBetween(service, to) : "unproven");
      }
      const from = directory.entries.get(caller.address)?.service;
      // Without a daemon no new task is ever heard of; the address of its place is as it was.
      if (isUnattended && from !== undefined) return refused(from.key, barrierBetween(from, to));
      return { kind: "unheard", from: from?.key ?? "machine", to: to.key, why: "unproven" };
    }
  }
}

/** Where a port of a task of this node is; undefined where it has none such. */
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
