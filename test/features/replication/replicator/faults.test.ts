// The replicator with a failing disk, without the quorum, and with requests at the wrong time.

import t from "tap";
import { PoolError } from "../../../../src/features/replication/pool.ts";
import { LocalCopy } from "../../../../src/features/replication/replicator/local-copy.ts";
import { refOf } from "../../../../src/features/replication/replicator/rules.ts";
import { assert, Cell, serviceKey } from "../../../../src/lib/index.ts";
import { snapshotName } from "../../../../src/model/state/replication/groups.ts";
import { withRecords } from "../../../../src/model/state/volumes/storage-changes.ts";
import { n1, n2, n3 } from "../planner/planned-cluster.ts";
import { options, protectedCluster, TestCluster } from "./cluster.ts";

t.test("a former primary keeps its writes until it can snapshot them", async (t) => {
  const { cluster, clock, a } = await protectedCluster(t);
  a.isConnected = false;
  a.failOn("snapshot");
  await cluster.write("unsent");
  await cluster.failOver(n2);
  await cluster.setStandbys([]);
  a.reconnect();
  await clock.advance(10_000);
  t.strictSame(a.pool.read("data"), ["a", "unsent"]);
  a.failOn("nothing");
  await clock.advance(10_000);
  t.strictSame(a.held("diverged"), [["a", "unsent"]]);
});

t.test("a retired pool that cannot be opened is not deleted", async (t) => {
  const { cluster, b } = await protectedCluster(t);
  b.pool.isBroken = true;
  await cluster.setStandbys([]);
  t.equal(b.store.pools.size, 1);
  t.strictSame(cluster.group.retired, []);
});

t.test("every copy keeps the snapshot from before a database's update", async (t) => {
  const { cluster, clock, id, a, b } = await protectedCluster(t);
  await cluster.write("b");
  const name = snapshotName(a.pool.snapshots().at(-1) ?? { epoch: 0, sequence: 0 });
  const restorePoint = { kind: "snapshot", id: name, image: "db:1", index: 1, atMs: 0 } as const;
  const database = { service: serviceKey("shop", "db"), restorePoint };
  const record = cluster.state.storage?.get("data");
  assert(record, "the volume has a record");
  const locations = record.locations.map((location) => ({ ...location, database }));
  cluster.setState(withRecords(cluster.state, [["data", { ...record, locations }]]));
  for (let minute = 0; minute < 15; minute += 1) {
    await cluster.write(`converted ${minute}`);
    await clock.advance(60_000);
  }
  for (const { replicator } of [a, b])
    t.ok((await replicator.listSnapshots(id, options)).map(snapshotName).includes(name));
});

t.test("a retired pool stays for as long as a backup reads it", async (t) => {
  const { cluster, clock, id, a, b } = await protectedCluster(t);
  const name = snapshotName(await a.replicator.takeSnapshot(id, options));
  await cluster.write("b");
  {
    using _pin = await b.replicator.pinSnapshot(id, name, options);
    await cluster.setStandbys([]);
    t.equal(b.store.pools.size, 1);
  }
  await clock.advance(10_000);
  t.equal(b.store.pools.size, 0);
});

t.test("a pool on a disk that is not mounted is neither lost nor orphaned", async (t) => {
  const { id, a, b } = await protectedCluster(t);
  for (const { store } of [a, b])
    store.open = () => Promise.reject(new PoolError("pool_unavailable", "It is not mounted."));
  t.equal(await a.access(), "waiting");
  await t.rejects(b.replicator.removeOrphan(id, options), { code: "pool_unavailable" });
});

t.test("a daemon that has not reached the quorum changes and judges no pool", async (t) => {
  const { cluster, id, a } = await protectedCluster(t);
  const name = snapshotName(await a.replicator.takeSnapshot(id, options));
  const noQuorum = { code: "no_quorum" };
  a.isConnected = false;
  await a.restart();
  await t.rejects(a.replicator.takeSnapshot(id, options), noQuorum);
  await t.rejects(a.replicator.deleteSnapshot(id, name, options), noQuorum);
  await t.rejects(a.replicator.flush(id, n2, options), /not confirmed as the primary/);
  await a.restart({ ...cluster.state, volumeGroups: new Map() });
  t.strictSame(await a.replicator.listOrphans(options), []);
  await t.rejects(a.replicator.removeOrphan(id, options), noQuorum);
});

t.test("no copy is an orphan while the group has no primary", async (t) => {
  const { cluster, id, b } = await protectedCluster(t);
  b.pool.isBroken = true;
  t.equal((await b.replicator.listOrphans(options)).length, 1);
  cluster.require({ kind: "remove_node", nodeId: n1 });
  await t.rejects(b.replicator.removeOrphan(id, options), /is in use/);
});

t.test("a standby, an unknown pool and an unknown snapshot are refused", async (t) => {
  const { id, a, b } = await protectedCluster(t);
  await t.rejects(b.replicator.takeSnapshot(id, options), /has its primary on n1/);
  await t.rejects(a.replicator.takeSnapshot("other", options), { code: "not_found" });
  await t.rejects(a.replicator.removeOrphan("other", options), { code: "not_found" });
  await t.rejects(a.replicator.pinSnapshot(id, "9-9", options), { code: "not_found" });
});

t.test("nothing starts on a volume, or copies it, while a restore replaces it", async (t) => {
  const { cluster, id, a } = await protectedCluster(t);
  const snapshot = refOf(await a.replicator.takeSnapshot(id, options));
  a.hasWriters.set(true);
  await cluster.begin({ kind: "restore", to: n1, snapshot });
  t.equal(await a.access(), "waiting");
  await t.rejects(a.replicator.takeSnapshot(id, options), { code: "conflict" });
  await t.rejects(a.replicator.flush(id, n2, options), /locked by an operation/);
});

t.test("a snapshot that lacks a volume of the group is not restored", async (t) => {
  const { cluster, a } = await protectedCluster(t, [], ["data", "wal"]);
  await a.pool.deleteVolume("wal", options);
  const partial = await a.pool.snapshot({ atMs: 0, hold: "manual" }, options);
  await a.pool.putVolume("wal", undefined, options);
  await cluster.begin({ kind: "restore", to: n1, snapshot: refOf(partial) });
  t.match(cluster.group.outcome?.error, "older than volume wal");
  t.equal(cluster.group.epoch, 1);
});

t.test("a conversion aborts if its copy fails, or if an import has begun", async (t) => {
  for (const fault of ["I/O error", "An import"]) {
    const cluster = new TestCluster(t);
    const [a] = cluster.nodes;
    a.hasWriters.set(true);
    await cluster.convert();
    if (fault === "An import") a.isIncomplete = true;
    else a.failOn("putVolume");
    a.hasWriters.set(false);
    await cluster.clock.advance(0);
    t.match(cluster.group.outcome?.error, fault);
    t.equal(cluster.group.epoch, 0);
  }
});

t.test("a move aborts if the standby cannot store the last write", async (t) => {
  const { cluster, clock, a, b } = await protectedCluster(t);
  a.hasWriters.set(true);
  await cluster.begin({ kind: "move", to: n2 });
  b.failOn("receive");
  a.pool.write("data", "last");
  a.hasWriters.set(false);
  await clock.advance(20_000);
  t.match(cluster.group.outcome?.error, "I/O error");
  t.equal(cluster.group.primary, n1);
});

t.test("a live primary confirms its fence only after its writers have ended", async (t) => {
  const { cluster, clock, a } = await protectedCluster(t);
  a.hasWriters.set(true);
  await cluster.begin({ kind: "failover", candidates: [n2] });
  await clock.advance(10_000);
  t.equal(cluster.group.operation?.phase, "fencing");
  a.hasWriters.set(false);
  await clock.advance(0);
  t.equal(cluster.group.operation?.phase, "choosing");
});

t.test("a promoted node that lacks the snapshot does not start empty", async (t) => {
  const { cluster, b } = await protectedCluster(t);
  await cluster.begin({ kind: "failover", candidates: [n2] });
  const { id: operation = 0, offers = [] } = cluster.group.operation ?? {};
  const snapshot = offers[0]?.snapshot;
  assert(snapshot, "the standby has offered a snapshot");
  await b.pool.deleteSnapshots(b.pool.snapshots(), options);
  await cluster.change({ kind: "promote", operation, node: n2, snapshot });
  t.match(cluster.group.outcome?.error, "lacks the snapshot");
  t.equal(await b.access(), "lost");
});

t.test("a standby answers only its primary, and needs the base of a transfer", async (t) => {
  const { id, a, b } = await protectedCluster(t);
  const { standby } = b.replicator;
  await t.rejects(standby.prepare(n3, { group: id, epoch: 1, bases: [] }, options), {
    code: "conflict",
  });
  const snapshot = await a.replicator.takeSnapshot(id, options);
  const request = { group: id, epoch: 1, snapshot, base: "deleted" };
  const stream = a.pool.send(snapshot, undefined, options);
  await t.rejects(standby.transfer(n1, request, stream, options), /no longer has the base/);
});

t.test("only a candidate offers a snapshot, and only once", async (t) => {
  const { cluster, clock } = await protectedCluster(t, [n2, n3]);
  const offering: string[] = [];
  cluster.beforeSubmit = (command) => {
    if (command.kind === "update_volume_group" && command.change.kind === "offer")
      offering.push(command.change.node);
  };
  await cluster.begin({ kind: "failover", candidates: [n2] });
  await clock.advance(10_000);
  t.strictSame(offering, [n2]);
});

t.test("a snapshot whose deletion has begun cannot be pinned", async (t) => {
  const { clock, id, a } = await protectedCluster(t, []);
  const snapshot = await a.replicator.takeSnapshot(id, options);
  await a.replicator[Symbol.asyncDispose]();
  const copy = new LocalCopy(a.deps, id, new Cell(true));
  const disk = Promise.withResolvers<void>();
  a.store.beforeChange = () => disk.promise;
  const pruning = copy.prune(() => [snapshot], options);
  await clock.advance(0);
  t.throws(() => copy.pin(a.pool, snapshot), { code: "not_found" });
  disk.resolve();
  await pruning;
});
