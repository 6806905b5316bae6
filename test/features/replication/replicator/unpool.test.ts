import t, { type Test } from "tap";
import { updateGroup } from "../../../../src/model/state/replication/group-commands.ts";
import { hasWhole } from "../../../match-whole.ts";
import { database, n1, writer } from "../planner/planned-cluster.ts";
import { protectedCluster } from "./cluster.ts";

const unpool = { kind: "unpool" } as const;
const backup = { repository: "/b", secret: "key", cron: "@daily", timezone: "UTC", keepMs: 1e9 };

/** A volume with a standby and backups, whose project is down. */
async function takeDown(t: Test) {
  const fixture = await protectedCluster(t);
  const { cluster } = fixture;
  const spec = database();
  const volumes = { data: { ...spec.volumes?.["data"], backup } };
  const value = { kind: "secret", name: "key" } as const;
  const body = { kind: "sealed", key: "", box: "" } as const;
  cluster.require({ kind: "put_value", value, version: 1, body, nowMs: 0 });
  cluster.require({ kind: "put_services", specs: [{ ...spec, volumes }], nowMs: 0 });
  cluster.require({ kind: "remove_services", services: [writer.service] });
  return fixture;
}

t.test("a volume leaves its pool with its last write, and keeps its backups", async (t) => {
  const { cluster, clock, a, b } = await takeDown(t);
  a.hasWriters.set(true);
  await cluster.begin(unpool);
  a.pool.write("data", "last");
  await a.restart();
  a.hasWriters.set(false);
  await clock.advance(1_000);
  t.strictSame(a.store.directories.get("data"), ["a", "last"]);
  const record = cluster.state.storage?.get("data");
  t.strictSame(record?.protection, { backup });
  hasWhole(t, record?.locations, [{ nodeId: n1, hasData: true }]);
  t.equal(cluster.state.volumeGroups, undefined);
  t.equal(cluster.state.volumeLocks, undefined);
  t.equal(a.store.pools.size + b.store.pools.size, 0);
});

t.test("a volume stays in its pool if the disk has no room for the copy", async (t) => {
  const { cluster, a } = await takeDown(t);
  a.store.capacityBytes = 0;
  await cluster.begin(unpool);
  t.match(cluster.group.outcome?.error, /disk is full/);
  t.equal(await a.access(), "ready");
});

t.test("a volume stays in its pool if a service asks for copies, even meanwhile", async (t) => {
  const { cluster, clock, a, b } = await takeDown(t);
  a.hasWriters.set(true);
  await cluster.begin(unpool);
  cluster.require({ kind: "put_services", specs: [database()], nowMs: 0 });
  a.hasWriters.set(false);
  await clock.advance(1_000);
  t.match(cluster.group.outcome?.error, /shop\/db asks for copies/);
  t.strictSame(b.copied, ["a"]);
  t.match(cluster.commit(updateGroup(cluster.group, { kind: "begin", request: unpool })), {
    kind: "rejected",
    message: /would return to a pool/,
  });
});
