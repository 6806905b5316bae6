// The peer protocol for network diagnostics: fetch a node's discovery status (`names`), check a
// task's `listener`, or probe a connection (`call`).

import { z } from "zod";
import { reachTargetSchema } from "../../../../api/contract/network/connectivity.ts";
import type { NodeId } from "../../../../lib/index.ts";
import type { TaskStatus } from "../../../../model/state/index.ts";
import type { NodeContext } from "../../../../node/context.ts";
import { serveUnary, unaryProtocol } from "../../../../transport/index.ts";
import { listensOnLoopback } from "../../../exec/io/loopback-listener.ts";
import type { NodeDiscovery } from "./discovery-status.ts";
import { probeReportSchema, type TaskProber } from "./task-prober.ts";

export const maxProbeHoldMs = 5_000;
const timeoutsMs = { names: 3_000, listener: 3_000, call: 15_000 };

const taskAndTarget = { task: z.string().max(64), target: reachTargetSchema };
const requestSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("names") }),
  /** Checks whether the task listens on the port only on localhost. */
  z.object({ kind: z.literal("listener"), ...taskAndTarget }),
  z.object({
    kind: z.literal("call"),
    ...taskAndTarget,
    holdMs: z.int().min(0).max(maxProbeHoldMs),
  }),
]);
const responseSchema = probeReportSchema.extend({ isOnLoopback: z.boolean().optional() });

export const remoteProbeProtocol = unaryProtocol({
  id: "/skein/names-visit/1",
  request: requestSchema,
  response: responseSchema,
  handlerTimeoutMs: timeoutsMs.call,
});

type ProbeRequest = z.infer<typeof requestSchema>;
type ProbeResponse = z.infer<typeof responseSchema>;

/** Runs a check on any node, including this one. Returns undefined if the node does not respond. */
export type ProbeNode = (
  node: NodeId,
  request: ProbeRequest,
  signal: AbortSignal,
) => Promise<ProbeResponse | undefined>;

/** Serves probe requests from peers, and returns the client. */
export function serveRemoteProbes(
  options: Pick<NodeContext, "network" | "clock"> & {
    readonly prober: Pick<TaskProber, "call">;
    readonly names: () => NodeDiscovery;
    readonly statuses: () => readonly TaskStatus[];
  },
): ProbeNode {
  const { network, prober, names, statuses } = options;
  const call = serveUnary(options, remoteProbeProtocol, async (request, { signal }) => {
    if (request.kind === "names") return { names: names() };
    const { task, target } = request;
    if (request.kind === "call") {
      return await prober.call(task, { ...target, holdMs: request.holdMs }, signal);
    }
    const { pid, address } = statuses().find(({ taskId }) => taskId === task)?.network ?? {};
    if (pid === undefined || address === undefined || target.port === undefined)
      return { names: names() };
    return {
      names: names(),
      isOnLoopback: await listensOnLoopback(pid, target.protocol, target.port),
    };
  });
  return async (node, request, signal) => {
    try {
      return await call(node, request, { signal, timeoutMs: timeoutsMs[request.kind] });
    } catch (error) {
      if (node === network.self) throw error;
      signal.throwIfAborted();
      return undefined;
    }
  };
}
