// Decides which snapshots a pool keeps. Every copy applies the same rule to its own snapshots.

import { originOf } from "../../../model/state/replication/groups.ts";
import type { VolumeGroup } from "../../../model/state/replication/volume-group.ts";
import type { Pool, Snapshot } from "../pool.ts";
import { findHead, findPromotable, findSnapshot, isAhead, isWritable } from "./rules.ts";

type Tier = readonly [periodMs: number, count: number];

const hourMs = 3_600_000;
/** Kept under any policy, so that a fresh mistake can be undone. */
const recentTiers: readonly Tier[] = [
  [10_000, 6],
  [60_000, 10],
];

/**
 * Selects the data as it was at the start of each of the last periods: the last snapshot before
 * that time, however old. Periods count back from the newest snapshot, so an idle volume keeps its
 * history, and the local clock plays no part.
 */
function selectByTiers(
  snapshots: readonly Snapshot[],
  tiers: readonly Tier[],
): readonly Snapshot[] {
  const newestMs = snapshots.at(-1)?.atMs ?? 0;
  return snapshots.filter(({ atMs }, index) => {
    const replacedMs = snapshots[index + 1]?.atMs;
    // A later time than the newest means that the primary's clock was set back.
    if (replacedMs === undefined || atMs > newestMs) return true;
    return tiers.some(([periodMs, count]) => {
      const lastPeriod = Math.floor(replacedMs / periodMs);
      return atMs < lastPeriod * periodMs && Math.floor(newestMs / periodMs) - lastPeriod < count;
    });
  });
}

/** The newest snapshot, and the hourly, daily and weekly ones. */
export function selectHistory(snapshots: readonly Snapshot[], { policy }: VolumeGroup) {
  const { hourly, daily, weekly } = policy.snapshots;
  return selectByTiers(snapshots, [
    [hourMs, hourly],
    [24 * hourMs, daily],
    [7 * 24 * hourMs, weekly],
  ]);
}

/**
 * Sorts the snapshots that could be deleted by what that costs, each list oldest first: `expired`
 * nothing, `history` a point to restore, and `bases` a larger transfer.
 */
export function planRetention(
  pool: Pick<Pool, "snapshots" | "liveEpoch">,
  group: VolumeGroup,
  uuids: { readonly pinned: readonly string[]; readonly bases: readonly string[] },
): Partial<Record<"expired" | "history" | "bases", readonly Snapshot[]>> {
  if (!isWritable(group) || isAhead(pool, group)) return {};
  const snapshots = pool.snapshots();
  const request = group.operation?.request;
  const required = [
    snapshots.at(-1),
    findHead(pool, group),
    findPromotable(snapshots, group),
    request?.kind === "restore" ? findSnapshot(snapshots, request.snapshot) : undefined,
  ];
  const spared = new Set([...uuids.pinned, ...required.map((each) => each?.uuid)]);
  const origin = findSnapshot(snapshots, originOf(group));
  // A diverged snapshot has the time at which its node returned, not that of its data.
  const timed = snapshots.filter(({ hold }) => hold !== "diverged");
  const history = new Set([...selectHistory(timed, group), ...selectByTiers(timed, recentTiers)]);
  const deletable = snapshots.filter(({ hold, uuid }) => hold === undefined && !spared.has(uuid));
  return Object.groupBy(deletable, (snapshot) => {
    if (snapshot === origin || uuids.bases.includes(snapshot.uuid)) return "bases";
    return history.has(snapshot) ? "history" : "expired";
  });
}
