// Starts the off-site backup of the cluster's state. Only a leader that has one to take loads it.

import { handlerEntries } from "../../../api/server/handler.ts";
import { filterChanges, startController } from "../../../lib/index.ts";
import {
  clusterBackupWarnings,
  findBackupGap,
} from "../../../model/state/backups/cluster-backup-warnings.ts";
import { volumeBackups } from "../../../model/state/backups/volume-backups.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { BackupDeps } from "../../backups/io/backup-deps.ts";
import { createLocalClient } from "./local-client.ts";
import type { UploadDeps } from "./upload-state.ts";

export function startClusterBackup(
  context: NodeContext,
  deps: BackupDeps & Pick<UploadDeps, "exportImage">,
) {
  const { state, isLeader, content, resources, clock } = context;
  const logger = context.logger.child({ part: "backup" });

  /** A backup is assembled from the responses of the other features' handlers. */
  function attach(handlers: object): void {
    let running: AsyncDisposable | undefined;
    const isNeeded = () =>
      !running && isLeader.get() && state.get().clusterBackup?.spec !== undefined;
    const reconcile = async () => {
      if (!isNeeded()) return;
      const { runClusterBackups } = await import("./back-up-cluster.ts");
      const client = createLocalClient(new Map(handlerEntries(handlers)), content);
      running = runClusterBackups({ ...deps, client, logger });
    };
    resources.defer(() => running?.[Symbol.asyncDispose]());
    resources.use(
      startController({
        watch: [filterChanges([state, isLeader], isNeeded)],
        reconcile,
        retryMaxMs: 60_000,
        failureMessage: "cannot start the backup of the cluster's state",
        clock,
        logger,
      }),
    );
  }

  return {
    attach,
    warnings: () => (isLeader.get() ? clusterBackupWarnings(state.get(), clock.now()) : []),
    statusWarnings: () => {
      const gap = findBackupGap(state.get());
      return gap?.reason === "cluster_backup_off" && volumeBackups(state.get()).length > 0
        ? [gap]
        : [];
    },
  };
}
