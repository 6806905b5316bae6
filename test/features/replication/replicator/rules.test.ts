import t from "tap";
import type { Snapshot } from "../../../../src/features/replication/pool.ts";
import { planRetention } from "../../../../src/features/replication/replicator/retention.ts";
import { chooseBase, planInSync } from "../../../../src/features/replication/replicator/rules.ts";
import { n1, n2, PlannedCluster, snapshot } from "../planner/planned-cluster.ts";

const { group } = new PlannedCluster().protect();
const [minute, hour, day] = [60, 3_600, 86_400];

/** Takes a snapshot at each of these seconds, prunes after each, and returns the times that remain. */
function retain(
  times: readonly number[],
  snapshots = group.policy.snapshots,
  trustedUntil = Infinity,
): readonly number[] {
  let kept: readonly Snapshot[] = [];
  const pool = { snapshots: () => kept, liveEpoch: () => 1 };
  const policy = { ...group.policy, snapshots };
  for (const [sequence, time] of times.entries()) {
    kept = [
      ...kept,
      { epoch: 1, sequence, atMs: time * 1_000, uuid: `${sequence}`, volumes: ["data"] },
    ];
    const { expired } = planRetention(
      pool,
      { ...group, policy },
      { pinned: [], bases: [] },
      Math.min(trustedUntil, time) * 1_000,
    );
    kept = kept.filter((each) => !expired?.includes(each));
  }
  return kept.map(({ atMs }) => atMs / 1_000);
}

function every(step: number, from: number, to: number): number[] {
  return Array.from({ length: (to - from) / step + 1 }, (_, index) => from + index * step);
}

t.test("retention keeps the ends of the last weeks, days, hours and minutes", async (t) => {
  const end = 10 * day + 5.5 * hour;
  const kept = retain(every(minute, 0, end), { hourly: 2, daily: 2, weekly: 1 });
  const starts = [7 * day, 9 * day, 10 * day, 10 * day + 4 * hour, 10 * day + 5 * hour];
  t.same(kept, [...starts.map((time) => time - minute), ...every(minute, end - 10 * minute, end)]);
});

t.test(
  "retention keeps the data from before a fresh mistake, also after days without writes",
  async (t) => {
    const none = { hourly: 0, daily: 0, weekly: 0 };
    t.equal(retain([1, ...every(5, 9 * day, 9 * day + 9 * minute)], none)[0], 1);
    t.not(retain([1, ...every(5, 9 * day, 9 * day + 11 * minute)], none)[0], 1);
  },
);

t.test("a jump of the clock neither erases the history nor stops pruning", async (t) => {
  for (const jump of [400 * day, -400 * day]) {
    const times = [...every(hour, 0, 6 * hour), ...every(5, jump, jump + 30 * minute)];
    // The expiry clock stands still from the jump on.
    const kept = retain(times, group.policy.snapshots, 6 * hour);
    t.same(kept.slice(0, 7), every(hour, 0, 6 * hour));
    t.ok(kept.length < 25);
  }
});

t.test(
  "a transfer starts from the nearest common snapshot, which may be a later one",
  async (t) => {
    const at = (atMs: number) => ({ epoch: 1, sequence: atMs, atMs, uuid: `${atMs}`, volumes: [] });
    const bases = [5, 20, 80, 95].map((ms) => chooseBase([at(10), at(90)], at(ms), group)?.atMs);
    t.same(bases, [10, 10, 90, 90]);
  },
);

t.test("a standby enters the in-sync set at half the lag at which it leaves", async (t) => {
  const plan = (inSync: (typeof n2)[]) =>
    [30_000, 31_000, 60_000, 61_000, undefined].map(
      (lagMs) => planInSync({ ...group, standbys: [n2], inSync }, () => lagMs, 0).length,
    );
  t.same(plan([]), [1, 0, 0, 0, 0]);
  t.same(plan([n2]), [1, 1, 1, 0, 1]);
});

/** The sequence numbers that retention may delete, of three snapshots in epoch 1. */
function listDeletable(cluster: PlannedCluster, liveEpoch = 1): readonly number[] {
  const snapshots = [1, 2, 3].map((sequence) => ({
    ...snapshot(1, sequence),
    uuid: `${sequence}`,
    volumes: ["data"],
  }));
  const pool = { snapshots: () => snapshots, liveEpoch: () => liveEpoch };
  const plan = planRetention(pool, cluster.group, { pinned: [], bases: [] }, Infinity);
  return Object.values(plan)
    .flat()
    .map(({ sequence }) => sequence)
    .sort();
}

t.test("retention spares the snapshot of a restore, and all once the tasks stop", async (t) => {
  const cluster = new PlannedCluster().protect();
  t.strictSame(listDeletable(cluster), [1, 2]);
  cluster.change({ kind: "begin", request: { kind: "restore", to: n1, snapshot: snapshot(1, 1) } });
  t.strictSame(listDeletable(cluster), [2]);
  cluster.step("stop");
  t.strictSame(listDeletable(cluster), []);
  cluster.step("promote", { node: n1, snapshot: snapshot(1, 1) });
  cluster.step("abort", { error: "I/O error" });
  t.strictSame(listDeletable(cluster), [], "also in an epoch that could not be activated");
});

t.test("retention deletes nothing from a pool that is ahead of the state", async (t) => {
  const cluster = new PlannedCluster().protect();
  t.strictSame(listDeletable(cluster, cluster.group.epoch + 1), []);
});
