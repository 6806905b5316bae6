import t from "tap";
import { drainNode } from "../../../src/cli/commands/cluster/node.ts";
import {
  chooseSnapshotById,
  chooseSnapshotByTime,
} from "../../../src/cli/commands/storage/replication/choose-snapshot.ts";
import { failOverVolume, moveVolume } from "../../../src/cli/commands/storage/replication/move.ts";
import { restoreVolume } from "../../../src/cli/commands/storage/replication/restore.ts";
import { removeSnapshot } from "../../../src/cli/commands/storage/replication/snapshots.ts";
import { findRemovableNode } from "../../../src/features/nodes/removable-node.ts";
import { formatIsoTime } from "../../../src/lib/format-time.ts";
import { OperatedCluster, stored } from "./operator.ts";
import { database, n1, n2, n3, snapshot } from "./planner/planned-cluster.ts";

const detach = true;
const move = (cluster: OperatedCluster, to = "n2") =>
  moveVolume(cluster.session(), "data", { to, detach });
const pinned = () =>
  new OperatedCluster(database({ failover: "manual" }, ["data", "/srv"])).protect(["data", "/srv"]);

t.test("move shows its progress, and each change is an event", async (t) => {
  const cluster = new OperatedCluster().protect();
  await move(cluster);
  t.equal(cluster.output, "copying to n2 while the tasks run\nmoved data from n1 to n2\n");
  cluster.change({ kind: "set_in_sync", before: [n1], nodes: [] });
  t.strictSame(cluster.events, [
    "data now has snapshots, in a pool on n1.",
    "data has a standby on n2 that is in sync.",
    "data moved from n1 to n2 without loss.",
    "data has a standby on n1 that is no longer in sync. See: skein volume ls",
  ]);
});

t.test("move is refused before anything changes if the tasks could not follow", async (t) => {
  await t.rejects(move(pinned()), /also needs the data in \/srv/);
  const cluster = new OperatedCluster().protect();
  cluster.report(n3, { replication: { unsupported: "No btrfs.", freeBytes: 0, pools: [] } });
  await t.rejects(move(cluster, "n3"), /to n3: No btrfs/);
  cluster.setStatus(n1, "failed");
  await t.rejects(move(cluster), /skein volume failover data/);
  t.equal(cluster.group.operation, undefined);
});

t.test("Ctrl-C aborts a move only until the promotion", async (t) => {
  const early = new OperatedCluster().protect();
  early.onPoll = () => early.interrupt.abort();
  await t.rejects(move(early), { code: "interrupted", message: /was aborted/ });
  t.equal(early.events.at(-1), "data could not be moved: A user aborted it.");

  const late = new OperatedCluster().protect();
  late.onPoll = () => {
    late.step("stop");
    late.step("promote", { node: n2, snapshot: snapshot(1, 1) });
    late.interrupt.abort();
  };
  await t.rejects(move(late), /can no longer be aborted/);
  t.equal(late.group.operation?.phase, "promoting");
});

t.test("failover needs a failed primary, a flag for each risk, and consent", async (t) => {
  const cluster = new OperatedCluster(database({ failover: "manual" })).protect();
  const failOver = (flags: object, answer = "y") =>
    failOverVolume(cluster.session({ ask: async () => answer }), "data", { detach, ...flags });
  const both = { acceptLoss: true, primaryIsOff: true };
  await t.rejects(failOver(both), /is healthy.*skein volume move data/);
  cluster.change({ kind: "set_in_sync", before: [n2], nodes: [] });
  cluster.setStatus(n1, "failed");
  await t.rejects(failOver({ acceptLoss: true }), /add --primary-is-off/);
  await t.rejects(failOver({ primaryIsOff: true }), /add --accept-loss/);
  await t.rejects(failOver({ ...both, to: "n3" }), /n3 is not a reachable standby/);
  await t.rejects(failOver(both, "n"), /Nothing was changed/);
  t.match(cluster.output, /^The copy of data on n2 is from .* ago/);
  t.equal(cluster.group.operation, undefined);
  await failOver(both);
  t.throws(() => findRemovableNode(cluster.facts, "n1", { isForced: false }), /the last writes/);
  t.match(cluster.events.at(-1), /failed over from n1 to n2.* 1-1 of 1970-01-01T/);
});

t.test(
  "failover is refused while a stopped daemon's tasks run, unless its host is off",
  async (t) => {
    const cluster = new OperatedCluster().protect();
    const failOver = (flags: object) =>
      failOverVolume(cluster.session(), "data", { detach, yes: true, ...flags });
    cluster.change({ kind: "extend_lease", durationMs: 300_000 });
    cluster.observations.members.set(n1, { status: "left", sinceMs: Date.now() });
    await t.rejects(failOver({}), /may write to data for another .* add --primary-is-off/);
    t.equal(cluster.group.operation, undefined);
    await t.rejects(failOver({ primaryIsOff: true }), /more than max_loss .* add --accept-loss/);
    await failOver({ primaryIsOff: true, acceptLoss: true });
    t.equal(cluster.group.primary, n2);
    t.equal(cluster.group.leaseExtension, undefined, "the new primary does not inherit it");
  },
);

t.test("restore names the other volumes and the snapshot that undoes it", async (t) => {
  const volumes = ["data", "wal"];
  const cluster = new OperatedCluster(database({}, volumes)).protect(volumes);
  const restore = () => restoreVolume(cluster.session(), "data", { snapshot: "1-1", detach });
  await t.rejects(restore(), /lacks wal/);
  for (const node of [n1, n2]) cluster.snapshots.set(node, [stored(1, 1, { volumes })]);
  cluster.onPoll = () => {
    cluster.complete(n1);
    cluster.snapshots.get(n1)?.push(stored(1, 9, { hold: "diverged" }));
  };
  await restore();
  t.match(cluster.output, /go back with it: wal.*to undo this: .* --snapshot 1-9\n$/s);
});

t.test("a snapshot is removed from every node, unless it is automatic", async (t) => {
  const cluster = new OperatedCluster().protect();
  const remove = () => removeSnapshot(cluster.session(), "data", { rm: "1-1" });
  await t.rejects(remove(), /is automatic/);
  cluster.snapshots.set(n1, [stored(1, 1, { hold: "manual" })]);
  await remove();
  t.match(cluster.output, /^n1 deletes 1-1\nn2 deletes 1-1\n/);

  cluster.reportPool(n3, { diverged: 1 });
  cluster.snapshots.set(n3, [stored(0, 7, { hold: "diverged" })]);
  await removeSnapshot(cluster.session(), "data", { rm: "diverged" });
  t.match(cluster.output, "n3 deletes 0-7", "also from a node that has left the group");
});

t.test("a time selects neither a later nor an abandoned snapshot", async (t) => {
  const snapshots = ["1-1", "1-2", "2-1", "3-1"].map((id, index) => {
    const isAbandoned = index === 1 || index === 2;
    const at = formatIsoTime((index + 1) * 10_000 + 500);
    return { id, at, isAbandoned, kind: isAbandoned ? "diverged" : "automatic", nodes: [] };
  });
  const choices = { volume: "data", snapshots, nowMs: 50_000 };
  const at = (seconds: number) => chooseSnapshotByTime(choices, seconds * 1_000).id;
  t.strictSame([10, 19, 40].map(at), ["1-1", "1-1", "3-1"]);
  t.throws(() => at(9), /The oldest is snapshot 1-1/);
  t.throws(() => at(25), /1-2.*abandoned.*1-1/);
  t.throws(() => chooseSnapshotById(choices, "diverged"), /several.*1-2.*2-1/s);
});

t.test("drain waits for a slow move, and reports a failed or impossible one", async (t) => {
  let nowMs = 0;
  const now = () => {
    nowMs += 4_000;
    return nowMs;
  };
  const drain = (cluster: OperatedCluster) => drainNode(cluster.session({ now }), "n1", {});
  const slow = new OperatedCluster().protect();
  slow.onPoll = () => nowMs > 30_000 && slow.complete(n2);
  await drain(slow);
  t.match(slow.output, /^data: copying to n2.*\ndata: moved to n2\nn1 is drained/);

  const failing = new OperatedCluster().protect();
  failing.onPoll = () => failing.step("abort", { error: "Full." });
  await t.rejects(drain(failing), { code: "not_placeable", message: /to n2 failed.*Full/ });
  await t.rejects(drain(pinned()), /data cannot move: .*\/srv/);
});

t.test("node rm accepts a standby, unless it has data that may exist nowhere else", async (t) => {
  const cluster = new OperatedCluster().protect();
  const remove = (name: string) => findRemovableNode(cluster.facts, name, { isForced: false });
  t.throws(() => remove("n1"), /the primary copy of data.*skein node drain n1/);
  cluster.setStatus(n2, "failed");
  t.equal(remove("n2").id, n2);
  cluster.reportPool(n2, { diverged: 1 });
  t.throws(() => remove("n2"), /1 diverged snapshot of data/);
  cluster.setStatus(n1, "failed");
  t.throws(() => remove("n2"), /the last copy of data/);
});

t.test(
  "failover uses a host that has rejoined with a later copy than the state knows",
  async (t) => {
    const cluster = new OperatedCluster().protect();
    cluster.commit({ kind: "recover", lost: [n1, n2] });
    cluster.reportPool(n3, { newest: snapshot(2, 5) });
    cluster.snapshots.set(n3, [stored(2, 5)]);
    cluster.plan();
    cluster.onPoll = () => cluster.complete(n3);
    await t.rejects(failOverVolume(cluster.session(), "data", { detach }), /add --accept-loss/);
    await failOverVolume(cluster.session({ ask: async () => "y" }), "data", {
      detach,
      acceptLoss: true,
    });
    t.equal(cluster.group.primary, n3);
  },
);

t.test(
  "a restore or snapshot changes nothing without its snapshot, target or primary",
  async (t) => {
    const cluster = new OperatedCluster().protect();
    const { client, signal } = cluster.session();
    const request = { params: { volume: "data" }, signal };
    const restore = (id: string, dryRun = false) =>
      client.call("restoreVolume", { ...request, body: { snapshot: id, dryRun } });
    await restore("1-1", true);
    await t.rejects(restore("1-9"), /No reachable node has the snapshot/);
    cluster.snapshots.delete(n1);
    cluster.report(n2, { capacity: { cpuMillis: 1, memoryBytes: 1 } });
    await t.rejects(restore("1-1"), /Cannot restore data on n2/);
    await t.rejects(
      client.call("unpoolVolume", { ...request, body: { dryRun: true } }),
      /return to a pool/,
    );
    cluster.setStatus(n1, "failed");
    await t.rejects(restore("1-1"), /first promote a standby/);
    await t.rejects(client.call("takeSnapshot", request), /Cannot snapshot data/);
    t.equal(cluster.group.operation, undefined);
  },
);
