import t from "tap";
import { snapshotName } from "../../../../src/model/state/replication/groups.ts";
import { n1, n2, n3 } from "../planner/planned-cluster.ts";
import { hang, options, protectedCluster } from "./cluster.ts";

t.test(
  "cycles ship differences without log entries, and an idle volume causes nothing",
  async (t) => {
    const { cluster, clock, a, b } = await protectedCluster(t);
    t.same(cluster.group.inSync, [n2]);
    const { index } = cluster.state;
    await cluster.write("b");
    t.same([b.copied, b.fullCopies], [["a", "b"], 1]);
    await clock.advance(10_000);
    const [newest, report] = [a.pool.snapshots().at(-1), a.replicator.report.get()];
    await clock.advance(90_000);
    t.equal(a.replicator.report.get(), report);
    b.isConnected = false;
    await clock.advance(90_000);
    t.equal(a.pool.snapshots().at(-1), newest);
    t.equal(cluster.state.index, index, "an unreachable standby with all writes stays in sync");
  },
);

t.test("a standby that hangs drops out after max_loss, and delays no other", async (t) => {
  const { cluster, clock, b, c } = await protectedCluster(t, [n2, n3]);
  b.store.beforeChange = (_method, limit) => hang(limit);
  await cluster.write("b");
  await cluster.write("c");
  t.same(
    [c.copied, cluster.group.inSync],
    [
      ["a", "b", "c"],
      [n2, n3],
    ],
  );
  await clock.advance(51_000);
  t.same(cluster.group.inSync, [n3]);
});

for (const status of ["left", "failed"] as const) {
  t.test(
    `a standby that has ${status} in mid-transfer catches up once it has started`,
    async (t) => {
      const { cluster, clock, a, b } = await protectedCluster(t);
      b.store.beforeChange = (_method, limit) => hang(limit);
      await cluster.write("b");
      b.isConnected = false;
      b.store.beforeChange = () => undefined;
      cluster.setStatus(n2, status);
      await clock.advance(40_000);
      t.ok(a.status?.standbys?.[0]?.error, "the transfer has ended");

      cluster.setStatus(n2, "alive");
      await clock.advance(3_000);
      t.equal(a.status?.standbys?.[0]?.error, undefined, "a daemon that is starting is no failure");
      b.reconnect();
      await clock.advance(500);
      t.same(b.copied, ["a", "b"]);
      t.equal(b.fullCopies, 1);
    },
  );
}

t.test("standbys drop out when the primary's snapshots hang", async (t) => {
  const { cluster, clock, a } = await protectedCluster(t);
  a.store.beforeChange = (_method, limit) => hang(limit);
  await cluster.write("b");
  await clock.advance(56_000);
  t.same(cluster.group.inSync, []);
});

t.test("an idle standby that loses its pool drops out, and gets a new copy", async (t) => {
  const { cluster, clock, a, b } = await protectedCluster(t);
  b.store.pools.clear();
  b.store.capacityBytes = 0;
  await clock.advance(6_000);
  t.same(cluster.group.inSync, []);
  t.match(a.status?.standbys?.[0]?.error, /n2 needs 2.* of disk space/);
  b.store.capacityBytes = 2 ** 40;
  await clock.advance(12_000);
  t.same([b.copied, cluster.group.inSync], [["a"], [n2]]);
});

t.test(
  "a restarted primary keeps only the standbys that respond, and the others' bases",
  async (t) => {
    const { cluster, clock, a, b } = await protectedCluster(t, [n2, n3]);
    await cluster.write("b");
    const base = b.pool.snapshots().at(-1)?.uuid;
    const hasBase = () =>
      cluster.nodes.map(({ pool }) => pool.snapshots().some(({ uuid }) => uuid === base));
    b.isConnected = false;
    await a.restart();
    const { index } = cluster.state;
    await clock.advance(11_000);
    t.same([cluster.group.inSync, cluster.state.index], [[n3], index + 1]);
    for (let write = 0; write < 150; write += 1) await cluster.write(`${write}`);
    t.same(hasBase(), [true, true, true]);
    t.ok(a.pool.snapshots().length < 22);
    b.reconnect();
    for (let write = 0; write < 5; write += 1) await cluster.write("more");
    t.equal(hasBase()[0], false);
    t.same(b.copied, a.pool.read("data"));
  },
);

t.test("an import pauses snapshots", async (t) => {
  const { cluster, clock, id, a, b } = await protectedCluster(t);
  const lock = { id: "l", holder: n1, volumes: ["data"], nodes: [n1], purpose: "imported" };
  cluster.require({ kind: "lock_volumes", lock });
  await cluster.write("half");
  a.isIncomplete = true;
  cluster.setState({ ...cluster.state, volumeLocks: [] });
  await clock.advance(10_000);
  await t.rejects(a.replicator.takeSnapshot(id, options), { code: "conflict" });
  t.same(a.copied, ["a"]);
  a.isIncomplete = false;
  await cluster.write("whole");
  t.same(b.copied, ["a", "half", "whole"]);
});

t.test("the primary confirms a fence once its watchdog enforces it", async (t) => {
  const { cluster, clock, a } = await protectedCluster(t);
  await cluster.change({
    kind: "configure",
    policy: cluster.group.policy,
    standbys: [n2],
    leaseMs: 25_000,
  });
  t.equal(cluster.group.fence?.isConfirmed, false);
  a.enforcesLease = true;
  await clock.advance(1_000);
  t.equal(cluster.group.fence?.isConfirmed, true);
});

t.test(
  "a standby refuses another sender or epoch, and stops receiving when it must offer",
  async (t) => {
    const { cluster, id, a, b } = await protectedCluster(t);
    a.isConnected = false;
    const snapshot = await a.replicator.takeSnapshot(id, options);
    const send = (from: typeof n1, epoch: number) =>
      b.replicator.standby.transfer(
        from,
        { group: id, epoch, snapshot },
        a.pool.send(snapshot, undefined, options),
        options,
      );
    await t.rejects(send(n3, 1), { code: "conflict" });
    await t.rejects(send(n1, 0), { code: "conflict" });
    b.store.beforeChange = (method, limit) => (method === "receive" ? hang(limit) : undefined);
    await Promise.all([t.rejects(send(n1, 1), { code: "conflict" }), cluster.failOver(n2)]);
    t.same(b.held("manual"), []);
  },
);

t.test("manual snapshots reach a later standby, and a pin outlasts their deletion", async (t) => {
  const { cluster, id, a, b } = await protectedCluster(t, []);
  const name = snapshotName(await a.replicator.takeSnapshot(id, options));
  const isListed = async () =>
    (await a.replicator.listSnapshots(id, options)).map(snapshotName).includes(name);
  await cluster.write("b");
  await cluster.setStandbys([n2]);
  t.same([b.held("manual"), b.copied], [[["a"]], ["a", "b"]]);
  await cluster.setStandbys([]);
  {
    using _pin = await a.replicator.pinSnapshot(id, name, options);
    await a.replicator.deleteSnapshot(id, name, options);
    t.ok(await isListed());
  }
  await a.replicator.deleteSnapshot(id, name, options);
  t.notOk(await isListed());
});

t.test("a pool grows at 70 %, and without room gives up history before bases", async (t) => {
  const { cluster, clock, id, a, b } = await protectedCluster(t);
  await a.replicator.takeSnapshot(id, options);
  await cluster.write("b");
  const base = b.pool.snapshots().at(-1)?.uuid;
  b.isConnected = false;
  for (const value of "cdefgh") await cluster.write(value);
  a.store.bytesPerWrite = (3 * 2 ** 30) / 8;
  await clock.advance(1_000);
  t.equal(a.pool.sizeBytes, 6 * 2 ** 30);
  a.store.capacityBytes = a.pool.sizeBytes;
  a.store.bytesPerWrite *= 1.9;
  const { length } = a.pool.snapshots();
  await clock.advance(3_000);
  t.match(a.status?.error, /cannot grow/);
  t.ok(a.pool.snapshots().length < length);
  t.ok(a.pool.snapshots().some(({ uuid }) => uuid === base));
  await clock.advance(90_000);
  t.same(
    a.pool.snapshots().map((each) => a.pool.read("data", each)?.join("")),
    ["a", "abcdefgh"],
  );
});

t.test("a failed scrub is reported", async (t) => {
  const { clock, b } = await protectedCluster(t);
  b.failOn("scrub");
  await clock.advance(910_000);
  t.equal(b.status?.error, "I/O error");
});

t.test(
  "a primary without its pool reports the loss, creates none, and keeps its standby in sync",
  async (t) => {
    const { cluster, clock, id, a } = await protectedCluster(t);
    t.equal(await a.replicator.findDamage(id, options), undefined);
    a.store.pools.clear();
    await a.restart();
    await clock.advance(70_000);
    t.same([await a.access(), a.store.pools.size, cluster.group.inSync], ["lost", 0, [n2]]);
  },
);

t.test(
  "a deleted volume leaves the writable data, and the last one takes all pools along",
  async (t) => {
    const { cluster, clock, a, b } = await protectedCluster(t, [n2], ["data", "log"]);
    cluster.setState({ ...cluster.state, services: new Map(), tasks: new Map() });
    cluster.require({ kind: "forget_volume", volume: "log", nodeId: n1 });
    await clock.advance(0);
    t.same([a.pool.read("data"), a.pool.read("log")], [["a"], undefined]);
    cluster.require({ kind: "forget_volume", volume: "data", nodeId: n1 });
    await clock.advance(0);
    t.same([a.store.pools.size, b.store.pools.size, cluster.state.volumeGroups], [0, 0, undefined]);
    t.equal(a.replicator.report.get(), undefined);
  },
);

t.test("a pool that the state does not know stays until it is removed by name", async (t) => {
  const { cluster, clock, id, a } = await protectedCluster(t);
  await t.rejects(a.replicator.removeOrphan(id, options), { code: "conflict" });
  cluster.setState({ ...cluster.state, volumeGroups: new Map() });
  await clock.advance(120_000);
  t.same(
    (await a.replicator.listOrphans(options)).map(({ volumes }) => volumes),
    [["data"]],
  );
  await a.replicator.removeOrphan(id, options);
  t.equal(a.store.pools.size, 0);
});

t.test("a snapshot during which an import began is deleted", async (t) => {
  const { id, a } = await protectedCluster(t);
  a.store.beforeChange = () => {
    a.isIncomplete = true;
  };
  await t.rejects(a.replicator.takeSnapshot(id, options), { code: "conflict" });
  t.same(a.held("manual"), []);
});
