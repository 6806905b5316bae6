// Runs the planner of volume groups on the leader.

import {
  type Controller,
  filterChanges,
  type ReadableCell,
  startController,
} from "../../../lib/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import { planGroups } from "./plan-groups.ts";

type Options = Pick<
  NodeContext,
  "state" | "observations" | "isLeader" | "submit" | "clock" | "logger"
> & { readonly raft: { readonly status: ReadableCell<{ readonly voters: readonly unknown[] }> } };

/** Limits the rate of plans in a cluster whose gossip never rests. */
const delayMs = 100;

export function startGroupPlanner(options: Options): AsyncDisposable {
  const { state, observations, isLeader, raft, submit, clock, logger } = options;
  /** When each condition was first seen, on the monotonic clock. A new leader starts from zero. */
  let sinceMs = new Map<string, number>();

  function plan() {
    const [nowMs, before] = [clock.monotonic(), sinceMs];
    sinceMs = new Map();
    if (!isLeader.get()) return [];
    let waitMs = Number.POSITIVE_INFINITY;
    const commands = planGroups({
      state: state.get(),
      observations: observations.get(),
      voters: raft.status.get().voters.length,
      hasLasted(condition, ms) {
        const remainingMs =
          sinceMs.getOrInsert(condition, before.get(condition) ?? nowMs) + ms - nowMs;
        if (remainingMs > 0) waitMs = Math.min(waitMs, remainingMs);
        return remainingMs <= 0;
      },
    });
    if (Number.isFinite(waitMs)) controller.wakeAfter(waitMs);
    return commands;
  }

  const controller: Controller = startController({
    watch: [isLeader, filterChanges([state, observations], () => isLeader.get())],
    delayMs,
    // The number of voters is not watched.
    resyncMs: 5_000,
    retryMaxMs: 5_000,
    failureMessage: "planning volume groups failed",
    failureLevel: "debug",
    clock,
    logger,
    async reconcile(pass) {
      const outcomes = await Promise.all(plan().map((command) => submit(command, pass)));
      const rejection = outcomes.find((outcome) => outcome.kind === "rejected");
      if (rejection !== undefined) throw new Error(rejection.message);
    },
  });
  return controller;
}
