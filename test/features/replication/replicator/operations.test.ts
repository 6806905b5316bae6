import t from "tap";
import { refOf } from "../../../../src/features/replication/replicator/rules.ts";
import type { Command } from "../../../../src/model/state/index.ts";
import { n1, n2, n3 } from "../planner/planned-cluster.ts";
import { hang, options, protectedCluster, TestCluster } from "./cluster.ts";

t.test("a conversion copies the volume after its writers have ended", async (t) => {
  const cluster = new TestCluster(t);
  const [a] = cluster.nodes;
  a.hasWriters.set(true);
  await cluster.convert();
  t.equal(await a.access(), "waiting");
  a.store.directories.set("data", ["a", "last"]);
  a.hasWriters.set(false);
  await cluster.clock.advance(0);
  t.same([await a.access(), a.pool.read("data"), a.held("diverged")], ["ready", ["a", "last"], []]);
});

t.test("a conversion without room aborts before anything stops", async (t) => {
  const cluster = new TestCluster(t);
  cluster.nodes[0].store.capacityBytes = 2 ** 30;
  const { index } = cluster.state;
  await cluster.convert();
  t.match(cluster.group.outcome?.error, /n1 needs 2.*Free some space/);
  t.equal(cluster.state.index, index + 2);
});

t.test("a move takes the last write and the history along, and waits for no timer", async (t) => {
  const { cluster, clock, a, c } = await protectedCluster(t, []);
  a.pool.write("data", "b");
  const hourly = await a.pool.snapshot({ atMs: -1 }, options);
  await cluster.write("c");
  a.hasWriters.set(true);
  await cluster.begin({ kind: "move", to: n3 });
  t.equal(cluster.group.operation?.phase, "stopping");
  a.pool.write("data", "last");
  a.hasWriters.set(false);
  await clock.advance(0);
  t.same([await a.access(), await c.access()], ["waiting", "ready"]);
  t.same(
    [c.pool.read("data"), c.pool.read("data", hourly)],
    [
      ["a", "b", "c", "last"],
      ["a", "b"],
    ],
  );
  await cluster.setStandbys([]);
  t.same([a.store.pools.size, cluster.group.retired], [0, []]);
});

t.test(
  "a move of an idle volume to an unreachable standby aborts before anything stops",
  async (t) => {
    const { cluster, clock, b } = await protectedCluster(t);
    b.isConnected = false;
    await cluster.begin({ kind: "move", to: n2 });
    t.equal(cluster.group.operation?.phase, "preparing");
    await clock.advance(31_000);
    t.equal(cluster.group.outcome?.error, "The transfer to n2 failed: unreachable");
  },
);

t.test("a move whose last transfer stalls aborts, and the primary stays", async (t) => {
  const { cluster, clock, a, b } = await protectedCluster(t);
  a.hasWriters.set(true);
  await cluster.begin({ kind: "move", to: n2 });
  b.store.beforeChange = (_method, limit) => hang(limit);
  a.pool.write("data", "last");
  a.hasWriters.set(false);
  await clock.advance(32_000);
  t.match(cluster.group.outcome?.error, /no progress/);
  t.equal(await a.access(), "ready");
});

t.test("a conversion and a move complete when all daemons restart at any change", async (t) => {
  for (let crashAt = 0, hasCrashed = true; hasCrashed; crashAt += 1) {
    const cluster = new TestCluster(t);
    const [a, b] = cluster.nodes;
    let steps = 0;
    const step = () => {
      if (steps++ !== crashAt) return;
      for (const node of cluster.nodes) void node.restart();
      throw new Error("killed");
    };
    cluster.beforeSubmit = step;
    for (const node of cluster.nodes) node.store.beforeChange = step;
    await cluster.convert();
    a.pool.write("data", "b");
    await cluster.begin({ kind: "move", to: n2 });
    await cluster.clock.advance(2_000);
    t.same(
      [await b.access(), b.pool.read("data"), a.pool.liveEpoch(), a.held("diverged")],
      ["ready", ["a", "b"], undefined, []],
    );
    hasCrashed = steps > crashAt;
  }
});

t.test("commands that are committed long after they failed do no harm", async (t) => {
  const cluster = new TestCluster(t);
  const [a] = cluster.nodes;
  const delayed: Command[] = [];
  cluster.beforeSubmit = (command) => {
    delayed.push(command);
    throw new Error("timed out");
  };
  await cluster.convert();
  for (const phase of ["preparing", "stopping", "promoting"]) {
    t.equal(cluster.group.operation?.phase, phase);
    await a.restart();
    await cluster.clock.advance(70_000);
    for (const command of delayed.splice(0)) cluster.commit(command);
    await cluster.clock.advance(0);
  }
  t.same([await a.access(), a.pool.read("data")], ["ready", ["a"]]);
});

t.test("a former primary keeps its last writes as diverged, also when it is retired", async (t) => {
  const { cluster, clock, a, b } = await protectedCluster(t);
  a.isConnected = false;
  a.hasWriters.set(true);
  await cluster.write("lost");
  await cluster.failOver(n2);
  await cluster.write("new");
  a.reconnect();
  await clock.advance(15_000);
  a.pool.write("data", "late");
  a.hasWriters.set(false);
  await clock.advance(0);
  t.same([a.copied, a.fullCopies, b.pool.read("data")], [["a", "new"], 0, ["a", "new"]]);
  await cluster.setStandbys([]);
  t.same([a.held("diverged"), cluster.group.retired], [[["a", "lost", "late"]], []]);
});

t.test(
  "a candidate does not offer its diverged snapshot, although that is its newest",
  async (t) => {
    const { cluster, clock, a, b } = await protectedCluster(t);
    a.isConnected = false;
    await cluster.write("lost");
    await cluster.failOver(n2);
    a.reconnect();
    await clock.advance(15_000);
    b.isConnected = false;
    await cluster.failOver(n1);
    t.same([a.pool.read("data"), a.held("diverged")], [["a"], [["a", "lost"]]]);
  },
);

t.test(
  "a live primary aborts an automatic failover, and hands its writes to a manual one",
  async (t) => {
    const { cluster, a, b } = await protectedCluster(t);
    await cluster.change({
      kind: "begin",
      request: { kind: "failover", candidates: [n2] },
      isAutomatic: true,
    });
    t.equal(await a.access(), "ready");
    a.pool.write("data", "last");
    await cluster.failOver(n2);
    t.same([b.pool.read("data"), a.held("diverged")], [["a", "last"], []]);
  },
);

t.test("a restore keeps the present data as diverged, and standbys follow it", async (t) => {
  const { cluster, id, a, b } = await protectedCluster(t);
  const snapshot = refOf(await a.replicator.takeSnapshot(id, options));
  await cluster.write("mistake");
  await cluster.begin({ kind: "restore", to: n1, snapshot: { ...snapshot, sequence: 99 } });
  t.match(cluster.group.outcome?.error, /no snapshot 1-99/);
  await cluster.begin({ kind: "restore", to: n1, snapshot });
  await cluster.write("b");
  t.same(
    [b.copied, a.held("diverged"), cluster.group.inSync],
    [["a", "b"], [["a", "mistake"]], [n2]],
  );
});

t.test("a promotion that keeps failing aborts, and completes once it can", async (t) => {
  const { cluster, clock, a, b } = await protectedCluster(t);
  b.failOn("createLive");
  await cluster.begin({ kind: "move", to: n2 });
  await clock.advance(20_000);
  t.same(
    [cluster.group.outcome?.error, await b.access(), a.pool.read("data")],
    ["I/O error", "waiting", ["a"]],
  );
  b.failOn("nothing");
  await clock.advance(5_000);
  t.equal(await b.access(), "ready");
});

t.test(
  "a daemon that restarts with any older state starts nothing and changes no pool",
  async (t) => {
    const { cluster, clock, b } = await protectedCluster(t);
    const states = [cluster.state];
    const unsubscribe = b.state.subscribe(() => states.push(cluster.state));
    await cluster.setStandbys([]);
    await cluster.begin({ kind: "move", to: n2 });
    unsubscribe();
    b.isConnected = false;
    b.store.beforeChange = (method) => void t.fail(method);
    for (const state of states) {
      await b.restart(state);
      await clock.advance(10_000);
      t.equal(await b.access(), "waiting");
    }
    b.reconnect();
    t.equal(await b.access(), "ready");
  },
);

t.test("a pool that is newer than the committed state is left as it is", async (t) => {
  const { cluster, clock, b } = await protectedCluster(t);
  const backup = cluster.state;
  await cluster.begin({ kind: "move", to: n2 });
  b.pool.write("data", "b");
  cluster.setState(backup);
  await cluster.setStandbys([]);
  await clock.advance(10_000);
  t.same(b.pool.read("data"), ["a", "b"]);
  t.match(b.status?.error, /newer than the cluster's state/);
});

t.test("a move aborts if a writer does not end", async (t) => {
  const { cluster, clock, a } = await protectedCluster(t);
  a.hasWriters.set(true);
  await cluster.begin({ kind: "move", to: n2 });
  await clock.advance(69_000);
  t.equal(cluster.group.operation?.phase, "stopping");
  await clock.advance(2_000);
  t.match(cluster.group.outcome?.error, /still in use on n1/);
  t.equal(await a.access(), "ready");
});
