// Ends the writable data of a past epoch, and creates that of a new one.

import { type Abortable, CodedError, Wakeup } from "../../../lib/index.ts";
import { isAncestor, originOf, snapshotName } from "../../../model/state/replication/groups.ts";
import type { SnapshotRef, VolumeGroup } from "../../../model/state/replication/volume-group.ts";
import type { LocalCopy } from "./local-copy.ts";
import { findHead, findSnapshot, isFromLostEpoch } from "./rules.ts";

const writerPollMs = 500;

export async function awaitNoWriters(
  { deps }: LocalCopy,
  volumes: readonly string[],
  { signal }: Abortable,
): Promise<void> {
  const changed = new Wakeup();
  using subscriptions = new DisposableStack();
  for (const source of deps.host.changes)
    subscriptions.defer(source.subscribe(() => changed.wake()));
  while (await deps.host.hasWriters(volumes, { signal })) {
    await changed.wait(deps.clock, { atMostMs: writerPollMs, signal });
    changed.reset();
    signal.throwIfAborted();
  }
}

/** Deletes the writable data of a past epoch. What the current data lacks stays as a snapshot. */
export async function retireLive(copy: LocalCopy, group: VolumeGroup, options: Abortable) {
  const { host, clock, logger } = copy.deps;
  const pool = await copy.openIntact(options);
  copy.requireNotAhead(pool, group);
  const epoch = pool?.liveEpoch();
  if (pool === undefined || epoch === undefined || epoch === group.epoch) return;
  // No task runs in epoch 0, whose data is only a copy of plain volumes.
  const wasMounted = epoch > 0;
  if (wasMounted) {
    await awaitNoWriters(copy, group.volumes, options);
    const volumes = new Set([...group.volumes, ...(findHead(pool, group)?.volumes ?? [])]);
    await host.releaseVolumes(group.id, [...volumes], options);
  }
  using _lock = await copy.lock(options);
  const head = findHead(pool, group);
  const isKept = head !== undefined && (head.hold === "diverged" || isInCurrentData(group, head));
  if (wasMounted && (!isKept || (await pool.hasChanges(options)))) {
    const snapshot = await pool.snapshot({ atMs: clock.now(), hold: "diverged" }, options);
    logger.warn({ snapshot: snapshotName(snapshot) }, "kept diverged data as a snapshot");
  }
  await pool.deleteLive(options);
}

/** A pool that was rolled back uses sequence numbers again, which only their time reveals. */
function isInCurrentData(group: VolumeGroup, head: SnapshotRef): boolean {
  const isReused = group.origins.some(
    ({ snapshot }) =>
      snapshot.epoch === head.epoch &&
      snapshot.sequence >= head.sequence &&
      snapshot.atMs < head.atMs,
  );
  return isAncestor(group, head) && !isReused;
}

/** Creates the writable data of an epoch that is not yet active. */
export async function createLive(copy: LocalCopy, group: VolumeGroup, options: Abortable) {
  // An earlier `activate` may be in flight, so existing data is never replaced.
  if ((await copy.open(options))?.liveEpoch() === group.epoch) return;
  const { pool, origin } = await openOrigin(copy, group, options);
  await retireLive(copy, group, options);
  using _lock = await copy.lock(options);
  // A restored snapshot no longer has writes that the current data lacks.
  // One from an epoch that the state has lost may have volumes that the group no longer lists.
  if (origin.hold === "diverged" || isFromLostEpoch(group, origin))
    await pool.setHold(origin, "manual", options);
  await pool.createLive(group.epoch, origin, options);
  copy.rollbacks.onLiveCreated();
}

/** Opens the pool with the snapshot from which the group's epoch starts. */
export async function openOrigin(copy: LocalCopy, group: VolumeGroup, options: Abortable) {
  const pool = await copy.open(options);
  copy.requireNotAhead(pool, group);
  const origin = findSnapshot(copy.snapshots(pool), originOf(group));
  if (pool !== undefined && origin !== undefined) return { pool, origin };
  throw new CodedError(
    "pool_broken",
    `${copy.describe()} lacks the snapshot to start from. Fail over to a standby, or restore a backup.`,
  );
}
