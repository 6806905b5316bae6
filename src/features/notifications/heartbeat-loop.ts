// The leader's loop that calls the heartbeat URL. Its silence shows that the cluster is down.

import { type Abortable, selectChanges, startController } from "../../lib/index.ts";
import type { Automation } from "../../model/state/automation/automation.ts";
import type { DeliveryFailure } from "../../model/state/automation/receiver.ts";
import { automationsOf, toUpdateCommand } from "../../model/state/automation/records.ts";
import { sameValue } from "../../model/state/index.ts";
import { toFailure } from "./delivery-loop.ts";
import type { NotifierDeps } from "./deps.ts";
import { RefusalBackoff } from "./refusals.ts";

export function startHeartbeatLoop(
  { state, submit, clock, logger }: Pick<NotifierDeps, "state" | "submit" | "clock" | "logger">,
  ping: (heartbeat: Automation<"heartbeat">, options: Abortable) => Promise<void>,
): AsyncDisposable {
  // The rehearsal of a restore must not hide an outage of the original cluster.
  const find = () =>
    state.get().clusterBackup?.isPaused ? undefined : automationsOf(state.get(), "heartbeat")[0];
  const changes = selectChanges(state, () => [find()?.generation]);
  let refusals = new RefusalBackoff(clock);
  const controller = startController({
    watch: [changes],
    reconcile: async (options) => {
      const heartbeat = find();
      if (heartbeat === undefined) return;
      controller.wakeAfter(heartbeat.spec.intervalMs);
      const before = heartbeat.status?.failure;
      // A late refusal from a URL that was replaced meanwhile must not count against the new one.
      const backoff = refusals;
      let failure: DeliveryFailure | undefined;
      try {
        await ping(heartbeat, options);
        backoff.reset();
      } catch (error) {
        backoff.recordFailure(error);
        failure = toFailure(error, before, clock.now());
      }
      options.signal.throwIfAborted();
      if (!sameValue(failure, before))
        await submit(toUpdateCommand(heartbeat, { status: failure ? { failure } : {} }), options);
      if (failure) throw new Error(failure.error);
    },
    retryMaxMs: 60_000,
    retryAfterMs: () => refusals.remainingMs,
    failureMessage: "cannot send the heartbeat; check it with `skein notify ls`",
    clock,
    logger,
  });
  const resources = new AsyncDisposableStack();
  resources.use(controller);
  resources.defer(
    changes.subscribe(() => {
      refusals = new RefusalBackoff(clock);
      controller.retryNow();
    }),
  );
  return resources;
}
