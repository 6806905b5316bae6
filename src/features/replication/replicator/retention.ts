// Decides which snapshots a pool keeps. Every copy applies the same rule to its own snapshots.

import {
  selectPeriodEnds,
  selectPeriodic,
  selectPlausible,
} from "../../../model/spec/storage/retention.ts";
import { originOf } from "../../../model/state/replication/groups.ts";
import type { VolumeGroup } from "../../../model/state/replication/volume-group.ts";
import type { Pool, Snapshot } from "../pool.ts";
import {
  findHead,
  findPromotable,
  findSnapshot,
  isAhead,
  isFromLostEpoch,
  isWritable,
} from "./rules.ts";

/** Kept under any policy, so that a fresh mistake can be undone. */
const recentTiers = [
  { periodMs: 10_000, count: 6 },
  { periodMs: 60_000, count: 10 },
];

/** Covers the last minutes of writing, and the data from before them, however old its snapshot. */
function selectRecent(snapshots: readonly Snapshot[]): readonly Snapshot[] {
  const newestMs = snapshots.at(-1)?.atMs ?? 0;
  return recentTiers.flatMap(({ periodMs, count }) => {
    const before = snapshots.findLastIndex(({ atMs }) => atMs < newestMs - count * periodMs);
    const periodOf = (atMs: number) => Math.floor(atMs / periodMs);
    return selectPeriodEnds(snapshots.slice(Math.max(0, before)), periodOf, count);
  });
}

/** The hourly, daily and weekly snapshots. */
export function selectHistory(snapshots: readonly Snapshot[], { policy }: VolumeGroup) {
  return selectPeriodic(snapshots, policy.snapshots);
}

/**
 * Sorts the snapshots that could be deleted by what that costs, each list oldest first: `expired`
 * nothing, `history` a point to restore, and `bases` a larger transfer.
 */
export function planRetention(
  pool: Pick<Pool, "snapshots" | "liveEpoch">,
  group: VolumeGroup,
  uuids: { readonly pinned: readonly string[]; readonly bases: readonly string[] },
  expiryNowMs: number,
): Partial<Record<"expired" | "history" | "bases", readonly Snapshot[]>> {
  if (!isWritable(group) || isAhead(pool, group)) return {};
  const snapshots = pool.snapshots();
  const request = group.operation?.request;
  const required = [
    findHead(pool, group),
    findPromotable(snapshots, group) ?? snapshots.at(-1),
    // The standby holds it at its next contact with the primary.
    snapshots.slice(-1).find((last) => isFromLostEpoch(group, last)),
    request?.kind === "restore" ? findSnapshot(snapshots, request.snapshot) : undefined,
  ];
  const spared = new Set([...uuids.pinned, ...required.map((each) => each?.uuid)]);
  const origin = findSnapshot(snapshots, originOf(group));
  // A diverged snapshot has the time at which its node returned, not that of its data.
  const timed = snapshots.filter(({ hold }) => hold !== "diverged");
  // Wrong dates begin periods of their own, which would displace the real history. So the policy
  // is also applied without the dates that go back, and without those that are ahead.
  const readings = [timed, selectPlausible(timed), timed.filter(({ atMs }) => atMs <= expiryNowMs)];
  const history = new Set(
    readings.flatMap((list) => [...selectHistory(list, group), ...selectRecent(list)]),
  );
  const deletable = snapshots.filter(({ hold, uuid }) => hold === undefined && !spared.has(uuid));
  return Object.groupBy(deletable, (snapshot) => {
    if (snapshot === origin || uuids.bases.includes(snapshot.uuid)) return "bases";
    return history.has(snapshot) ? "history" : "expired";
  });
}
