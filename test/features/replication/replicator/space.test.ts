import t from "tap";
import { assert } from "../../../../src/lib/index.ts";
import { database, n2 } from "../planner/planned-cluster.ts";
import { protectedCluster, TestCluster } from "./cluster.ts";

const gib = 2 ** 30;

function declareSize(cluster: TestCluster, sizeBytes: number): void {
  const spec = database();
  const replication = spec.volumes?.["data"]?.replication;
  assert(replication, "the database has copies");
  const volumes = { data: { replication: { ...replication, sizeBytes } } };
  cluster.require({ kind: "put_services", specs: [{ ...spec, volumes }], nowMs: 0 });
}

t.test("every copy has the declared size, also after it is raised", async (t) => {
  const cluster = new TestCluster(t);
  const [a, b] = cluster.nodes;
  declareSize(cluster, 20 * gib);
  await cluster.convert();
  t.ok(a.pool.sizeBytes > 20 * gib);
  await cluster.setStandbys([n2]);
  t.equal(b.pool.sizeBytes, a.pool.sizeBytes);
  declareSize(cluster, 50 * gib);
  t.equal(await a.access(), "ready");
  t.ok(a.pool.sizeBytes > 50 * gib, "before a task starts");
  await cluster.clock.advance(0);
  t.equal(b.pool.sizeBytes, a.pool.sizeBytes);
});

t.test(
  "a size that the disk lacks is reported, and neither fills it nor stops a task",
  async (t) => {
    const { cluster, clock, a } = await protectedCluster(t);
    const { sizeBytes } = a.pool;
    a.store.capacityBytes = 30 * gib;
    declareSize(cluster, 50 * gib);
    await clock.advance(2_000);
    t.match(a.status?.error, /for the declared size, but its disk allows 30/);
    t.equal(a.pool.sizeBytes, sizeBytes);
    t.equal(await a.access(), "ready");
    a.store.capacityBytes = 100 * gib;
    await clock.advance(60_000);
    t.ok(a.pool.sizeBytes > 50 * gib);
    t.equal(a.status?.error, undefined);
  },
);

t.test("a pool takes the rest of a disk that others are writing to", async (t) => {
  const { clock, a } = await protectedCluster(t, []);
  a.store.capacityBytes = 5 * gib;
  a.store.beforeChange = () => {
    a.store.capacityBytes -= 2 ** 20;
  };
  a.store.bytesPerWrite = 3.5 * gib;
  await clock.advance(1_000);
  t.ok(a.pool.sizeBytes > 4.9 * gib);
});

t.test("a pool grows ahead of a bulk write, but not of a slow one", async (t) => {
  for (const { pauseMs, expected } of [
    { pauseMs: 1_000, expected: 8 * gib },
    { pauseMs: 20_000, expected: 4 * gib },
  ]) {
    const { clock, a } = await protectedCluster(t, []);
    for (const usedBytes of [0.5 * gib, gib, 1.5 * gib]) {
      a.store.bytesPerWrite = usedBytes;
      await clock.advance(pauseMs);
    }
    t.equal(a.pool.sizeBytes, expected);
  }
});
