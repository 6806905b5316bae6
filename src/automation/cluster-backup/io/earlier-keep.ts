// Reads the retention under which this cluster last backed up to a repository.

import { readState } from "../../../client/backup/rebuild/read-state.ts";
import { clusterHost, parseStateSnapshots } from "../../../features/backups/cluster-snapshots.ts";
import type { BackupDeps } from "../../../features/backups/io/backup-deps.ts";
import {
  openRepository,
  type RepositoryAccess,
} from "../../../features/backups/io/open-repository.ts";
import { type Abortable, codeOf } from "../../../lib/index.ts";
import { foreverKeep, type Keep } from "../../../model/spec/storage/backup-keep.ts";

/** Returns undefined if the repository has no backup of this cluster. Those of others never expire. */
export async function readEarlierKeep(
  deps: BackupDeps,
  access: RepositoryAccess,
  { signal }: Abortable,
): Promise<Keep | undefined> {
  const cluster = deps.state.get().clusterId;
  const repository = await openRepository(deps, access, { signal });
  try {
    await repository.open({ signal });
  } catch (error) {
    if (codeOf(error) === "not_found") return undefined;
    throw error;
  }
  const { snapshots } = await repository.list({ host: clusterHost }, { signal });
  if (!parseStateSnapshots(snapshots).some((state) => state.cluster === cluster)) return undefined;
  try {
    const context = { signal, note: () => undefined };
    const { spec } = await readState(context, repository, { defaultCluster: cluster });
    return { keepMs: spec.keepMs, ...(spec.thinning && { thinning: spec.thinning }) };
  } catch {
    signal.throwIfAborted();
    // A damaged backup must neither prevent new ones, nor let the others expire.
    return foreverKeep;
  }
}
