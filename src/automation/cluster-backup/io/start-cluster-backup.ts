// Starts the off-site backup of the cluster's state. Only a leader that has one to take loads it.

import { z } from "zod";
import {
  type StateUpload,
  stateUploadSchema,
} from "../../../api/contract/cluster/cluster-backup.ts";
import { handlerEntries } from "../../../api/server/handler.ts";
import type { BackupDeps } from "../../../features/backups/io/backup-deps.ts";
import type { Abortable } from "../../../lib/index.ts";
import { runWhile } from "../../../lib/run-while.ts";
import {
  clusterBackupWarnings,
  findBackupGap,
} from "../../../model/state/backups/cluster-backup-warnings.ts";
import { volumeBackups } from "../../../model/state/backups/volume-backups.ts";
import type { NodeContext } from "../../../node/context.ts";
import { serveUnary, unaryProtocol } from "../../../transport/rpc.ts";
import { serveEarlierKeep } from "./earlier-keep-rpc.ts";
import { createLocalClient } from "./local-client.ts";
import type { UploadDeps } from "./upload-state.ts";

const uploadProtocol = unaryProtocol({
  id: "/skein/state-upload/1",
  request: z.object({}),
  response: z.object({ upload: stateUploadSchema.optional() }),
  timeoutMs: 2_000,
});

export function startClusterBackup(
  context: NodeContext,
  deps: BackupDeps & Pick<UploadDeps, "exportImage">,
) {
  const { state, isLeader, content, resources, clock } = context;
  const logger = context.logger.child({ part: "backup" });
  let upload: StateUpload | undefined;
  const reportUpload = (current: StateUpload | undefined) => {
    upload = current;
  };
  const askForUpload = serveUnary(context, uploadProtocol, async () => (upload ? { upload } : {}));

  /** The progress is only informative, so a leader that is unreachable has none. */
  async function readUpload(options: Abortable): Promise<StateUpload | undefined> {
    const { leader } = context.raft.status.get();
    if (leader === undefined || state.get().clusterBackup?.spec === undefined) return undefined;
    const response = await askForUpload(leader, {}, options).catch(() => undefined);
    return response?.upload;
  }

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
          return runClusterBackups({ ...deps, client, logger, reportUpload });
        },
        clock,
        logger,
      }),
    );
  }

  return {
    attach,
    readUpload,
    findEarlierKeep: serveEarlierKeep(context, deps),
    warnings: () => (isLeader.get() ? clusterBackupWarnings(state.get(), clock.now()) : []),
    statusWarnings: () => {
      const gap = findBackupGap(state.get());
      return gap?.reason === "cluster_backup_off" && volumeBackups(state.get()).length > 0
        ? [gap]
        : [];
    },
  };
}
