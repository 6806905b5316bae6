// The peer protocol for network diagnostics: fetch a node's discovery status (`names`), check a
// task's `listener`, or probe a connection (`call`).

import { z } from "zod";
import { reachTargetSchema } from "../../../../api/contract/network/connectivity.ts";
import type { NodeId } from "../../../../lib/index.ts";
import type { TaskStatus } from "../../../../model/state/index.ts";
import type { NodeContext } from "../../../../node/context.ts";
import { serveUnary, unaryProtocol } from "../../../../transport/index.ts";
import { listensOnLoopback } from "../../../exec/io/loopback-listener.ts";
import { type OnSite, sightSchema } from "./on-site.ts";
import type { MachineNames } from "./own-names.ts";

export const maxHoldMs = 5_000;
const limitsMs = { names: 3_000, listener: 3_000, call: 15_000 };

const about = { task: z.string().max(64), target: reachTargetSchema };
const errandSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("names") }),
  /** Checks whether the task listens on the port only on localhost. */
  z.object({ kind: z.literal("listener"), ...about }),
  z.object({ kind: z.literal("call"), ...about, holdMs: z.int().min(0).max(maxHoldMs) }),
]);
const answerSchema = sightSchema.extend({ isOnLoopback: z.boolean().optional() });

export const visitProtocol = unaryProtocol({
  id: "/skein/names-visit/1",
  request: errandSchema,
  response: answerSchema,
  handlerTimeoutMs: limitsMs.call,
});

type Errand = z.infer<typeof errandSchema>;
type Answer = z.infer<typeof answerSchema>;

/** Runs a check on any node, including this one. Returns undefined if the node does not respond. */
export type Visit = (
  node: NodeId,
  errand: Errand,
  signal: AbortSignal,
) => Promise<Answer | undefined>;

/** Serves probe requests from peers, and returns the client. */
export function serveVisits(
  options: Pick<NodeContext, "network" | "clock"> & {
    readonly onSite: Pick<OnSite, "call">;
    readonly names: () => MachineNames;
    readonly statuses: () => readonly TaskStatus[];
  },
): Visit {
  const { network, onSite, names, statuses } = options;
  const call = serveUnary(options, visitProtocol, async (errand, { signal }) => {
    if (errand.kind === "names") return { names: names() };
    const { task, target } = errand;
    if (errand.kind === "call") {
      return await onSite.call(task, { ...target, holdMs: errand.holdMs }, signal);
    }
    const { pid, address } = statuses().find(({ taskId }) => taskId === task)?.network ?? {};
    if (pid === undefined || address === undefined || target.port === undefined)
      return { names: names() };
    return {
      names: names(),
      isOnLoopback: await listensOnLoopback(pid, target.protocol, target.port),
    };
  });
  return async (node, errand, signal) => {
    try {
      return await call(node, errand, { signal, timeoutMs: limitsMs[errand.kind] });
    } catch (error) {
      if (node === network.self) throw error;
      signal.throwIfAborted();
      return undefined;
    }
  };
}
