// The leader's loop that calls the heartbeat URL. Its silence shows that the cluster is down.

import { type Abortable, selectChanges, startController } from "../../lib/index.ts";
import type { Automation } from "../../model/state/automation/automation.ts";
import { automationsOf, toUpdateCommand } from "../../model/state/automation/records.ts";
import { sameValue } from "../../model/state/index.ts";
import { toFailure } from "./delivery-loop.ts";
import type { NotifierDeps } from "./deps.ts";

export function startHeartbeatLoop(
  { state, submit, clock, logger }: Pick<NotifierDeps, "state" | "submit" | "clock" | "logger">,
  ping: (heartbeat: Automation<"heartbeat">, options: Abortable) => Promise<void>,
): AsyncDisposable {
  // The rehearsal of a restore must not hide an outage of the original cluster.
  const find = () =>
    state.get().clusterBackup?.isPaused ? undefined : automationsOf(state.get(), "heartbeat")[0];
  const changes = selectChanges(state, () => [find()?.generation]);
  const controller = startController({
    watch: [changes],
    reconcile: async (options) => {
      const heartbeat = find();
      if (heartbeat === undefined) return;
      controller.wakeAfter(heartbeat.spec.intervalMs);
      const before = heartbeat.status?.failure;
      const failure = await ping(heartbeat, options).then(
        () => undefined,
        (error: unknown) => toFailure(error, before, clock.now()),
      );
      options.signal.throwIfAborted();
      if (!sameValue(failure, before))
        await submit(toUpdateCommand(heartbeat, { status: failure ? { failure } : {} }), options);
      if (failure) throw new Error(failure.error);
    },
    retryMaxMs: 60_000,
    failureMessage: "cannot send the heartbeat; check it with `skein notify ls`",
    clock,
    logger,
  });
  const resources = new AsyncDisposableStack();
  resources.use(controller);
  resources.defer(changes.subscribe(() => controller.retryNow()));
  return resources;
}
