// Starts the off-site backups of a node's volumes. All else is loaded when a volume or request needs it.

import { bindHandlers } from "../../../api/server/handler.ts";
import { type Abortable, filterChanges, type NodeId, startController } from "../../../lib/index.ts";
import { lazy } from "../../../lib/lazy.ts";
import { runWhile } from "../../../lib/run-while.ts";
import { mayHaveBackups, volumeBackups } from "../../../model/state/backups/volume-backups.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import type { StorageRecords } from "../../../model/state/volumes/storage-record.ts";
import type { BackupDeps } from "./backup-deps.ts";
import { serveBackups } from "./backup-peers.ts";
import { databaseRestoreHandlers } from "./databases/restore-handlers.ts";
import type { NodeBackups } from "./node-backups.ts";
import { noteReplacedData } from "./note-replaced-data.ts";
import { startReleaseData } from "./release-data/start-release-data.ts";
import { volumeBackupHandlers } from "./volume-backup-handlers.ts";

/** A backup may start up to this late. */
const pollMs = 30_000;

export function startBackups(deps: BackupDeps) {
  const { state, self, isSettled, clock, logger } = deps;
  const load = lazy(
    async (): Promise<NodeBackups> =>
      new (await import("./node-backups.ts")).NodeBackups(deps, context.backups.backUp),
  );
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
  const running = new AsyncDisposableStack();
  running.use(controller);
  running.use(noteReplacedData(deps, load));
  running.use(
    runWhile({
      name: "the copies of databases before updates",
      watch: [state, isSettled],
      isNeeded: () => isSettled.get() && hasDatabase(state.get(), self),
      start: async () => {
        const { startRestorePoints } = await import("../restore-points.ts");
        const { takeCopy } = await import("./take-copy.ts");
        return startRestorePoints({
          ...deps,
          takeCopy: (due, options) => takeCopy(deps, load, due, options),
        });
      },
      clock,
      logger,
    }),
  );
  running.use(
    runWhile({
      name: "the expiry of replaced data",
      watch: [state, isSettled],
      isNeeded: () =>
        isSettled.get() &&
        (state.get().replacedData ?? []).some(({ node }) => node === deps.local.node),
      start: async () =>
        (await import("./expire-replaced-data.ts")).startExpiringReplacedData(deps),
      clock,
      logger,
    }),
  );
  const context = { ...deps, backups: serveBackups(deps, load) };
  const { assess } = running.use(startReleaseData(context));
  return {
    assessData: assess,
    handlers: {
      ...bindHandlers(volumeBackupHandlers, context),
      ...bindHandlers(databaseRestoreHandlers, context),
    },
    checkSecret: async (secret: { name: string; plain: Uint8Array }, options: Abortable) => {
      if (state.get().clusterBackup === undefined && !mayHaveBackups(state.get())) return;
      await (await import("./check-secret.ts")).checkBackupSecret(context, secret, options);
    },
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}

const nodesByStorage = new WeakMap<StorageRecords, ReadonlySet<NodeId>>();

function hasDatabase({ storage }: ClusterState, node: NodeId): boolean {
  if (storage === undefined) return false;
  const nodes = nodesByStorage.getOrInsertComputed(storage, () => {
    const locations = storage.values().flatMap((record) => record.locations);
    return new Set(locations.filter(({ database }) => database).map(({ nodeId }) => nodeId));
  });
  return nodes.has(node);
}
