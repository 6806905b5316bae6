// The leader's loop that commits the start and end of alerts, whether or not anybody asks for them.

import { type Controller, startController } from "../../lib/index.ts";
import type { NodeContext } from "../../node/context.ts";
import { toLeaderInputs } from "./context.ts";
import { AlertEvaluator } from "./evaluator.ts";
import { planRecords } from "./records.ts";

export type RecordLoopDeps = Pick<
  NodeContext,
  "self" | "state" | "observations" | "submit" | "clock" | "logger"
> & {
  readonly raft: Pick<NodeContext["raft"], "status">;
};

/** The pause is a multiple of the last pass, which bounds the share of a core in a large cluster. */
const pause = { factor: 50, minMs: 1_000, maxMs: 10_000 };
/** Some alerts begin or end only because time passes. */
const resyncMs = { waiting: 2_000, idle: 25_000 };

export function startRecordLoop(deps: RecordLoopDeps): Controller {
  const { self, state, observations, raft, submit, clock, logger } = deps;
  const evaluator = new AlertEvaluator();
  const startMs = clock.monotonic();
  let passMs = 0;
  let isWaiting = false;
  return startController({
    watch: [state, observations],
    reconcile: async (options) => {
      const beganMs = clock.monotonic();
      const cluster = {
        self,
        state: state.get(),
        observations: observations.get(),
        log: raft.status.get(),
        nowMs: clock.now(),
      };
      const inputs = toLeaderInputs(cluster, beganMs - startMs);
      const evaluation = evaluator.evaluate(inputs, { isPeriodic: true });
      const command = planRecords(cluster.state, evaluation, cluster.nowMs);
      passMs = clock.monotonic() - beganMs;
      isWaiting = evaluation.isWaiting;
      if (command === undefined) return;
      const outcome = await submit(command, options);
      if (outcome.kind === "rejected") throw new Error(outcome.message);
    },
    delayMs: () => Math.min(Math.max(pause.minMs, pause.factor * passMs), pause.maxMs),
    resyncMs: () => (isWaiting ? resyncMs.waiting : resyncMs.idle),
    retryMaxMs: 10_000,
    failureMessage: "cannot record alerts",
    clock,
    logger,
  });
}
