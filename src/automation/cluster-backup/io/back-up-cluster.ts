// Takes the leader's backups, commits their status, and maintains the repository.

import { acceptedIndex } from "../../../api/server/commit.ts";
import { BackupError } from "../../../features/backups/errors.ts";
import type { BackupDeps } from "../../../features/backups/io/backup-deps.ts";
import { lockRepository } from "../../../features/backups/io/lock-repository.ts";
import { runMaintenance } from "../../../features/backups/io/maintain.ts";
import { openRepository } from "../../../features/backups/io/open-repository.ts";
import { toFailure } from "../../../features/backups/io/record-status.ts";
import { type Abortable, messageOf, whenCell } from "../../../lib/index.ts";
import type { BackupSpec } from "../../../model/spec/storage/protection-spec.ts";
import { maxBackupErrorLength } from "../../../model/state/backups/backup-status.ts";
import type { ClusterBackupStatus } from "../../../model/state/backups/cluster-backup.ts";
import { nodeName } from "../../../model/state/index.ts";
import { startBackupLoop } from "../backup-loop.ts";
import { expiredClusterSnapshots } from "../retention.ts";
import { backedUpParts, digestState } from "./state-digest.ts";
import { type UploadDeps, uploadState } from "./upload-state.ts";

type Deps = BackupDeps & UploadDeps;

export function runClusterBackups(deps: Deps): AsyncDisposable {
  const backUp = async (spec: BackupSpec, options: Abortable) => {
    const status = await attempt(deps, spec, options);
    await record(deps, status, options);
    await maintain(deps, { spec, status }, options);
  };
  return startBackupLoop({ ...deps, parts: backedUpParts, digest: digestState, backUp });
}

/** Only a complete backup leaves a digest, so any other is repeated. */
async function attempt(
  deps: Deps,
  spec: BackupSpec,
  options: Abortable,
): Promise<ClusterBackupStatus> {
  const state = deps.state.get();
  const { clusterId: cluster, index } = state;
  const first: ClusterBackupStatus = {
    lineage: "state",
    cluster,
    repository: spec.repository,
    sinceMs: deps.clock.now(),
    index,
  };
  const {
    failure: _failure,
    digest: _digest,
    omitted: _omitted,
    ...kept
  } = state.clusterBackup?.status ?? first;
  try {
    const repository = await openRepository(deps, spec, options);
    const lock = (locking: Abortable) => lockRepository(deps, locking);
    const repositoryId = await repository.ensure({ knownId: kept.repositoryId, lock }, options);
    if (kept.repositoryId === undefined) {
      // The data's backups wait for this id, and need not wait for the images. A newer index would
      // answer the request.
      const earlierIndex = state.clusterBackup?.status?.index ?? 0;
      await record(deps, { ...kept, index: earlierIndex, repositoryId }, options);
    }
    const { success, omitted } = await uploadState({ ...deps, repository }, spec, options);
    const extent =
      omitted.length === 0
        ? { digest: digestState(state) }
        : { omitted: omitted.join(" ").slice(0, maxBackupErrorLength) };
    return { ...kept, index, repositoryId, success, ...extent };
  } catch (error) {
    options.signal.throwIfAborted();
    const isReplaced = error instanceof BackupError && error.reason === "repository_replaced";
    const remedy = isReplaced ? " To start a new one, turn the backup off and on again." : "";
    return {
      ...kept,
      index,
      failure: toFailure(deps, `On ${nodeName(state, deps.self)}: ${messageOf(error)}${remedy}`),
    };
  }
}

/** Nothing expires while backups fail, and no state while they are incomplete. */
async function maintain(
  deps: Deps,
  { spec, status }: { readonly spec: BackupSpec; readonly status: ClusterBackupStatus },
  options: Abortable,
) {
  if (status.failure) return;
  const sinceMs = status.digest === undefined ? -Infinity : deps.expiryClock.now() - spec.keepMs;
  const retention = { cluster: status.cluster, sinceMs, thinning: spec.thinning };
  let current = status;
  const start = { atMs: status.sinceMs };
  await runMaintenance(
    deps,
    {
      spec,
      status,
      // Both lock the repository, just when its first backups of volumes need it.
      readResults: () => ({ check: start, prune: start, ...current }),
      findExpired: (all, volumes) => expiredClusterSnapshots(all, retention, volumes),
      record: (change) => {
        current = { ...current, ...change };
        return record(deps, current, options);
      },
    },
    options,
  );
}

async function record({ state, submit }: Deps, status: ClusterBackupStatus, options: Abortable) {
  const index = acceptedIndex(
    await submit({ kind: "update_cluster_backup", change: { kind: "record", status } }, options),
  );
  await whenCell(state, (now) => now.index >= index, options);
}
