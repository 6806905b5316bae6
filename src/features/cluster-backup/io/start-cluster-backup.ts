// Starts the off-site backup of the cluster's state. Only a leader that has one to take loads it.

import { handlerEntries } from "../../../api/server/handler.ts";
import { runWhile } from "../../../lib/run-while.ts";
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
    resources.use(
      runWhile({
        name: "the backup of the cluster's state",
        watch: [state, isLeader],
        isNeeded: () => isLeader.get() && state.get().clusterBackup?.spec !== undefined,
        start: async () => {
          const { runClusterBackups } = await import("./back-up-cluster.ts");
          const client = createLocalClient(new Map(handlerEntries(handlers)), content);
          return runClusterBackups({ ...deps, client, logger });
        },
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
