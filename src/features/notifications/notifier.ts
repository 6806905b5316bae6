// Runs the notification loops of a node that may lead, or report a lost quorum.
// See docs/design/observability.md#notifications.

import { selectChanges, startController } from "../../lib/index.ts";
import { runWhile } from "../../lib/run-while.ts";
import { automationsOf } from "../../model/state/automation/records.ts";
import { startAlertLoop } from "./alert-loop.ts";
import { startDeliveryLoop } from "./delivery-loop.ts";
import type { NotifierDeps } from "./deps.ts";
import { type OutageCell, startQuorumLoop } from "./quorum-loop.ts";

export function startNotifier(deps: NotifierDeps, outage: OutageCell): AsyncDisposable {
  const { state, isLeader, clock, logger } = deps;
  const resources = new AsyncDisposableStack();
  const receivers = () => automationsOf(state.get(), "receiver");
  /** By generation, so that corrected settings are tried without a backoff. */
  const loops = new Map<number, AsyncDisposable>();
  const stopLoopsExcept = async (kept: readonly number[]) => {
    for (const [generation, loop] of loops) {
      if (kept.includes(generation)) continue;
      loops.delete(generation);
      await loop[Symbol.asyncDispose]();
    }
  };
  resources.defer(() => stopLoopsExcept([]));
  resources.use(
    startController({
      watch: [selectChanges(state, () => [receivers()])],
      reconcile: async () => {
        const current = receivers();
        await stopLoopsExcept(current.map(({ generation }) => generation));
        for (const { name, generation } of current)
          loops.getOrInsertComputed(generation, () => startDeliveryLoop(deps, name, outage));
      },
      retryMaxMs: 60_000,
      failureMessage: "cannot start the delivery of notifications",
      clock,
      logger,
    }),
  );
  resources.use(startQuorumLoop(deps, outage));
  resources.use(
    runWhile({
      name: "the evaluation of alerts",
      watch: [isLeader],
      isNeeded: () => isLeader.get(),
      start: async () => startAlertLoop(deps),
      clock,
      logger,
    }),
  );
  return resources;
}
