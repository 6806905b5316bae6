// Starts the off-site backups of a node's volumes. All else is loaded when a volume or request needs it.

import { bindHandlers } from "../../../api/server/handler.ts";
import { filterChanges, startController } from "../../../lib/index.ts";
import { lazy } from "../../../lib/lazy.ts";
import { mayHaveBackups, volumeBackups } from "../../../model/state/backups/volume-backups.ts";
import type { BackupDeps } from "./backup-deps.ts";
import { serveBackups } from "./backup-peers.ts";
import { volumeBackupHandlers } from "./volume-backup-handlers.ts";

/** A backup may start up to this late. */
const pollMs = 30_000;

export function startBackups(deps: BackupDeps) {
  const { state, self, isSettled, clock, logger } = deps;
  const load = lazy(async () => new (await import("./node-backups.ts")).NodeBackups(deps));
  const hasWork = () =>
    isSettled.get() &&
    !state.get().clusterBackup?.isPaused &&
    volumeBackups(state.get()).some(({ location }) => location.nodeId === self);
  const controller = startController({
    watch: [filterChanges([state, isSettled], () => mayHaveBackups(state.get()))],
    reconcile: async (pass) => {
      if (!hasWork()) return;
      await (await load()).runDue(pass);
      controller.wakeAfter(pollMs);
    },
    retryMaxMs: pollMs,
    failureMessage: "cannot schedule volume backups",
    clock,
    logger,
  });
  return {
    handlers: bindHandlers(volumeBackupHandlers, { ...deps, backups: serveBackups(deps, load) }),
    [Symbol.asyncDispose]: () => controller[Symbol.asyncDispose](),
  };
}
