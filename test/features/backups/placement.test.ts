import t from "tap";
import { batchesOn } from "../../../src/features/backups/batches.ts";
import { chooseRestoreTarget } from "../../../src/features/backups/restore-target.ts";
import { nodeId } from "../../../src/lib/index.ts";
import { defaultBackup } from "../../../src/model/spec/storage/protection-defaults.ts";
import {
  backupSecretsOn,
  isOverdue,
  volumeBackups,
} from "../../../src/model/state/backups/volume-backups.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { putSecret } from "../../api/server/admission/fixture.ts";
import { template } from "../../builders.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";

const [a, c, d] = [nodeId("a"), nodeId("c"), nodeId("d")];
const backup = { ...defaultBackup, repository: "/mnt", secret: "key" };
const status = { lineage: "one", cluster: "", repository: "/mnt", sinceMs: 0 };
const record = { kind: "record_backup", name: "data", nodeId: a, status } as const;

/** Two replicas, on `a` and `b`, each with the volumes `data` and `wal`. */
function arrange() {
  const world = new FakeCluster(["a", "b", "c", "d"]);
  const mounts = ["data", "wal"].map((source) => ({
    kind: "volume" as const,
    source,
    target: `/${source}`,
    readOnly: false,
  }));
  world.submit(putSecret("key"));
  world.put({
    mode: { kind: "replicated", replicas: 2 },
    placement: { constraints: [], maxReplicasPerNode: 1 },
    template: template({ mounts }),
    volumes: { data: { backup }, wal: { backup } },
  });
  world.run(5_000);
  world.submit(record);
  return world;
}

t.test("a replica's volumes form one batch, without those that are lost", async (t) => {
  const world = arrange();
  const batches = () =>
    batchesOn(world.state, a).map(({ members }) => members.map(({ volume }) => volume));
  t.strictSame(batches(), [["data", "wal"]]);
  world.submit({ kind: "mark_storage", name: "wal", nodeId: a, isMissing: true });
  t.strictSame(batches(), [["data"]]);
});

t.test("a reset ends the lineage, and a late result cannot revive it", async (t) => {
  const world = arrange();
  const late = () =>
    apply(world.state, world.state.index + 1, { ...record, lineage: "one" }).outcome.kind;
  t.equal(late(), "accepted");
  world.submit({ kind: "reset_storage", name: "data", nodes: [a] });
  world.disks.delete("a:data");
  world.run(10_000);
  t.strictSame(
    volumeBackups(world.state).map((each) => each.status),
    Array(4).fill(undefined),
  );
  t.equal(late(), "rejected");
});

t.test(
  "lost data is restored beside its replica's other volumes, and keeps its status",
  async (t) => {
    const world = arrange();
    const target = (volume: string, fields = {}) =>
      chooseRestoreTarget(world, { volume, node: undefined, ...fields }).node.name;
    t.throws(() => target("data"), /Each of a, b/);
    world.setMember("a", "failed");
    t.throws(() => target("data", { replica: "1" }), /node rm --force a/);
    world.submit({ kind: "remove_node", nodeId: a });
    t.equal(target("data"), c);
    t.throws(
      () => target("data", { replica: "1", node: world.state.nodes.get(nodeId("b")) }),
      /data of replica 2/,
    );
    t.strictSame(backupSecretsOn(world.state, d), []);
    world.submit({
      kind: "lock_volumes",
      lock: { id: "1", holder: d, volumes: ["data"], nodes: [d], purpose: "restored" },
    });
    t.strictSame(backupSecretsOn(world.state, d), ["key"]);
    world.submit({ kind: "unlock_volumes", id: "1", home: d });
    t.equal(target("wal"), d);
    t.strictSame(batchesOn(world.state, d)[0]?.members[0]?.status, status);
  },
);

t.test("a backup is overdue an hour after it was due", async (t) => {
  const hourMs = 3_600_000;
  t.notOk(isOverdue(backup, status, 2 * hourMs));
  t.ok(isOverdue(backup, status, 2 * hourMs + 1));
  t.notOk(
    isOverdue(backup, { ...status, success: { atMs: hourMs, id: "1", bytes: 0 } }, 3 * hourMs),
  );
});

t.test("the volumes of a removed service are restored on one node", async (t) => {
  const world = arrange();
  world.submit({ kind: "remove_namespace", namespace: "shop" });
  world.submit({ kind: "remove_node", nodeId: a });
  world.submit({ kind: "adopt_storage", name: "data", nodeId: d, from: a });
  t.equal(chooseRestoreTarget(world, { volume: "wal", node: undefined }).node.id, d);
});

t.test("the lineage tells apart the data that two nodes had at one path", async (t) => {
  const world = arrange();
  const locations = ["a", "b"].map((name) => ({
    slot: 1,
    volume: `disk-${name}`,
    nodeId: nodeId(`old${name}`),
    nodeName: name,
    users: [],
    hasData: true,
    backup: { ...status, lineage: name },
  }));
  world.submit({
    kind: "restore_storage",
    records: [{ name: "/mnt/disk", kind: "path", locations }],
  });
  const request = { volume: "/mnt/disk", node: undefined, replica: "1", lineage: "b" };
  t.has(chooseRestoreTarget(world, request), {
    location: { volume: "disk-b" },
    node: { name: "b" },
  });
});

t.test("a host path that the cluster has no record of is restored only as a volume", async (t) => {
  const world = arrange();
  const request = { volume: "/srv/other", node: world.state.nodes.get(a) };
  t.throws(() => chooseRestoreTarget(world, request), /no record of \/srv\/other on a/);
  t.equal(chooseRestoreTarget(world, { ...request, as: "copy" }).node.id, a);
});
