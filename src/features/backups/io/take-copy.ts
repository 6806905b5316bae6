// Takes the snapshot or backup that the update of a database waits for.

import { type Abortable, assert } from "../../../lib/index.ts";
import { volumeBackups } from "../../../model/state/backups/volume-backups.ts";
import type { DueRestorePoint } from "../../../model/state/databases/restore-points.ts";
import { groupOfVolume, snapshotName } from "../../../model/state/replication/groups.ts";
import type { Copy } from "../restore-points.ts";
import type { BackupDeps } from "./backup-deps.ts";
import type { NodeBackups } from "./node-backups.ts";
import { currentStatus } from "./record-status.ts";

export async function takeCopy(
  deps: BackupDeps,
  loadBackups: () => Promise<NodeBackups>,
  { name, kind }: DueRestorePoint,
  { signal }: Abortable,
): Promise<Copy> {
  const state = deps.state.get();
  if (kind === "snapshot") {
    const group = groupOfVolume(state, name);
    assert(group && deps.pools, "a primary has pools");
    const atMs = deps.clock.now();
    const pinned = await deps.pools.pinSnapshot(group.id, undefined, { signal });
    const id = snapshotName(pinned.snapshot);
    return { id, atMs, [Symbol.dispose]: () => pinned[Symbol.dispose]() };
  }
  const { volume = name } =
    volumeBackups(state).find((each) => each.name === name && each.location.nodeId === deps.self) ??
    {};
  await (await loadBackups()).backUp(volume, { signal, report: () => undefined });
  const success = currentStatus(deps, volume)?.success;
  if (success === undefined) throw new Error(`${volume} was moved or reset during its backup.`);
  // Retention always keeps the last backups.
  return { id: success.id, atMs: success.atMs, [Symbol.dispose]: () => undefined };
}
