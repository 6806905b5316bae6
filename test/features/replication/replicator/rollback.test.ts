import t, { type Test } from "tap";
import { refOf } from "../../../../src/features/replication/replicator/rules.ts";
import { assert } from "../../../../src/lib/index.ts";
import { n1, n2, n3 } from "../planner/planned-cluster.ts";
import { options, protectedCluster } from "./cluster.ts";

/** The primary boots from an image that lacks the writes b, c and d. */
async function rollBackPool(t: Test, { isStandbyUp }: { isStandbyUp: boolean }) {
  const fixture = await protectedCluster(t);
  const { cluster, a, b } = fixture;
  const restoreImage = a.pool.saveImage();
  for (const value of "bcd") await cluster.write(value);
  b.isConnected = isStandbyUp;
  restoreImage();
  await a.restart();
  return fixture;
}

/** The state loses a failover to n2, which has since written b, and c after its last snapshot. */
async function rollBackState(t: Test, lost: typeof n1) {
  const fixture = await protectedCluster(t, [n2, n3]);
  const { cluster, a, b } = fixture;
  const earlier = cluster.state;
  a.isConnected = false;
  await cluster.failOver(n2);
  await cluster.write("b");
  b.pool.write("data", "c");
  cluster.setState(earlier);
  cluster.require({ kind: "recover", lost: [lost] });
  if (lost !== n1) a.reconnect();
  await cluster.clock.advance(10_000);
  return fixture;
}

t.test("no task starts on a pool that is older than a standby, which takes over", async (t) => {
  const { cluster, clock, a, b } = await rollBackPool(t, { isStandbyUp: true });
  t.equal(await a.access(), "lost");
  await clock.advance(70_000);
  t.match(a.status?.error, /older than its copy on n2/);
  await cluster.failOver(n2);
  await cluster.write("e");
  t.same([b.pool.read("data"), a.copied], [[..."abcde"], [..."abcde"]]);
});

t.test("a rollback that is noticed late keeps the writes of both sides", async (t) => {
  const { cluster, clock, a, b } = await rollBackPool(t, { isStandbyUp: false });
  t.equal(await a.access(), "ready");
  await cluster.write("x");
  b.reconnect();
  await clock.advance(20_000);
  t.equal(await a.access(), "lost");
  await cluster.failOver(n2, true);
  t.same([b.pool.read("data"), a.held("diverged")], [[..."abcd"], [[..."ax"]]]);
});

t.test("a standby that a rolled-back primary has overtaken keeps its data", async (t) => {
  const { cluster, b } = await rollBackPool(t, { isStandbyUp: false });
  for (const value of "stuv") await cluster.write(value);
  b.reconnect();
  for (const value of "wxyz") await cluster.write(value);
  t.same([b.copied, b.held("diverged"), b.status?.diverged], [[..."astuvwxyz"], [[..."abcd"]], 1]);
});

t.test("a rolled-back pool returns to use when the newer copy is gone", async (t) => {
  const { a, b } = await rollBackPool(t, { isStandbyUp: true });
  t.equal(await a.access(), "lost");
  b.store.pools.clear();
  t.equal(await a.access(), "ready");
});

t.test("a failover continues from an epoch that the state has lost", async (t) => {
  const { cluster, b } = await rollBackState(t, n1);
  t.same(cluster.group.inSync, []);
  await cluster.failOver(n2, true);
  t.same([await b.access(), b.pool.read("data")], ["ready", [..."abc"]]);
});

t.test("beside a primary, a lost epoch is listed and can be restored", async (t) => {
  const { cluster, b } = await rollBackState(t, n3);
  t.equal((await b.replicator.listOrphans(options)).length, 1);
  const newest = b.pool.snapshots().at(-1);
  assert(newest, "the pool has a snapshot");
  await cluster.begin({ kind: "restore", to: n2, snapshot: refOf(newest) });
  t.same(
    [await b.access(), b.pool.read("data"), b.held("diverged")],
    ["ready", [..."ab"], [[..."abc"]]],
  );
});

t.test("the number of a lost epoch is not used again", async (t) => {
  const { cluster, id, a, b } = await rollBackState(t, n3);
  const snapshot = refOf(await a.replicator.takeSnapshot(id, options));
  await cluster.begin({ kind: "restore", to: n1, snapshot });
  await cluster.write("x");
  t.same([b.copied, b.held("diverged")], [[..."ax"], [[..."abc"]]]);
});

t.test("a standby keeps the last snapshot of a lost epoch", async (t) => {
  const { cluster, id, a, c } = await rollBackState(t, n2);
  const snapshot = refOf(await a.replicator.takeSnapshot(id, options));
  await cluster.begin({ kind: "restore", to: n1, snapshot });
  await cluster.write("x");
  t.same([c.copied, c.held("diverged")], [[..."ax"], [[..."ab"]]]);
});
