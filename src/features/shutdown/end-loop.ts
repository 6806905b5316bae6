// Ends recorded shutdowns: a node its own once it is back, and the leader those that are overdue.

import { type Abortable, selectChanges, startController } from "../../lib/index.ts";
import { shutdownExpiryMs } from "../../model/state/scheduling/shutdown.ts";
import type { NodeContext } from "../../node/context.ts";

type EndLoopDeps = Pick<
  NodeContext,
  "self" | "state" | "isLeader" | "isReady" | "shutdown" | "submit" | "clock" | "logger"
>;

export function startShutdownEndLoop(deps: EndLoopDeps): AsyncDisposable {
  const { self, state, isLeader, isReady, shutdown, submit, clock, logger } = deps;
  /**
   * Monotonic times, counted from when this daemon first saw each shutdown. After the whole cluster
   * was off, the first nodes to boot thus still wait for the others.
   */
  let expiriesMs: ReadonlyMap<string, number> = new Map();

  async function reconcile(options: Abortable): Promise<void> {
    const nowMs = clock.monotonic();
    const recorded = [...state.get().nodes.values()].flatMap((node) => {
      if (node.shutdown === undefined) return [];
      const { sinceMs } = node.shutdown;
      const key = `${node.id} ${sinceMs}`;
      const expiryMs = expiriesMs.get(key) ?? nowMs + shutdownExpiryMs;
      return { nodeId: node.id, sinceMs, key, expiryMs };
    });
    expiriesMs = new Map(recorded.map(({ key, expiryMs }) => [key, expiryMs]));
    for (const { nodeId, sinceMs, expiryMs } of recorded) {
      if (nodeId === self && isReady.get() && !shutdown.isActive.get())
        await submit({ kind: "end_shutdown", nodeId, sinceMs, cause: "returned" }, options);
      else if (isLeader.get() && expiryMs <= nowMs)
        await submit({ kind: "end_shutdown", nodeId, sinceMs, cause: "expired" }, options);
    }
    const upcoming = [...expiriesMs.values()].filter((expiryMs) => expiryMs > nowMs);
    if (upcoming.length > 0) controller.wakeAfter(Math.min(...upcoming) - nowMs);
  }

  const controller = startController({
    watch: [selectChanges(state, ({ nodes }) => [nodes]), isLeader, isReady, shutdown.isActive],
    reconcile,
    retryMaxMs: 1_000,
    failureMessage: "cannot record the end of a shutdown; will retry",
    failureLevel: "debug",
    clock,
    logger,
  });
  return controller;
}
