// Checks a repository, and deletes the expired backups of this node's volumes from it.

import { type Abortable, isFarAhead } from "../../../lib/index.ts";
import type { BackupStatus } from "../../../model/state/backups/backup-status.ts";
import type { VolumeBackup } from "../../../model/state/backups/volume-backups.ts";
import { BackupError } from "../errors.ts";
import { expiredBackups, parseVolumeBackups, replicaOf } from "../volume-snapshot.ts";
import type { BackupDeps } from "./backup-deps.ts";
import { openRepository } from "./open-repository.ts";
import { toFailure, updateStatus } from "./record-status.ts";

const dayMs = 86_400_000;
/** Both lock out all backups, so they are rare. One that has failed is repeated at every chance. */
const intervalsMs = { check: 7 * dayMs, prune: dayMs };
/** Each check reads another part of the data. */
const parts = 10;

/** `volumes` share a repository. Nothing expires while a volume's backups fail. */
export async function maintainRepository(
  deps: BackupDeps,
  volumes: readonly VolumeBackup[],
  options: Abortable,
) {
  const nowMs = deps.clock.now();
  const { clusterId } = deps.state.get();
  const members = volumes.flatMap(({ status, ...member }) =>
    status?.success && !status.failure && status.cluster === clusterId
      ? { ...member, status, sinceMs: Math.min(status.success.atMs, nowMs) - member.spec.keepMs }
      : [],
  );
  const [first] = members;
  if (first === undefined) return;
  const repository = await openRepository(deps, first.spec, options);
  const steps = {
    check: () =>
      repository.check(
        { part: (Math.floor(nowMs / intervalsMs.check) % parts) + 1, parts },
        options,
      ),
    prune: async () => {
      const all = parseVolumeBackups(await repository.snapshots({}, options));
      const expired = members.flatMap(({ volume, location, status, sinceMs }) =>
        expiredBackups(all, { ...status, volume, replica: replicaOf(location) }, sinceMs),
      );
      await repository.forget(
        expired.map(({ id }) => id),
        options,
      );
      await repository.prune(options);
    },
  };
  const record = async (change: Partial<BackupStatus>) => {
    for (const member of members) await updateStatus(deps, member, change, options);
  };
  for (const step of ["check", "prune"] as const) {
    if (!members.some(({ status }) => isDue(status[step], intervalsMs[step], nowMs))) continue;
    try {
      await steps[step]();
    } catch (error) {
      options.signal.throwIfAborted();
      // A lock says nothing about the data. It only delays the pruning, and is worth a retry.
      const isLocked = error instanceof BackupError && error.reason === "repository_locked";
      const failure = toFailure(deps, error);
      await record({ [isLocked ? "prune" : step]: failure });
      if (isLocked) throw error;
      const message = `Cannot ${step} the backups of ${first.volume}. ${failure.error}`;
      // In a damaged repository, an expired backup may be the last good one.
      return deps.recordEvent("BackupMaintenanceFailed", first.volume, message);
    }
    await record({ [step]: { atMs: nowMs } });
  }
}

function isDue(last: BackupStatus["check"], intervalMs: number, nowMs: number): boolean {
  if (last === undefined || last.error !== undefined || isFarAhead(last.atMs, nowMs)) return true;
  return Math.floor(nowMs / intervalMs) > Math.floor(last.atMs / intervalMs);
}
