// Which data of a project a restore replaces, empties or spares, and on which node.

import t from "tap";
import type { BackupView } from "../../../src/api/contract/storage/volume-backups.ts";
import type { BackupContext } from "../../../src/features/backups/io/backup-peers.ts";
import { chooseProjectData } from "../../../src/features/backups/io/databases/choose-project-data.ts";
import { planUndo } from "../../../src/features/backups/restore-plan/undo.ts";
import { Cell, nodeId, serviceKey } from "../../../src/lib/index.ts";
import { defaultBackup } from "../../../src/model/spec/storage/protection-defaults.ts";
import { putSecret, volume } from "../../api/server/admission/fixture.ts";
import { update } from "../../automation/cluster-backup/fixtures.ts";
import { template } from "../../builders.ts";
import { parseValid } from "../../compose/parse.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";
import { convertToPool } from "../volumes/convert-to-pool.ts";

const a = nodeId("a");
const repository = "/repository";
const shop = `name: shop
services:
  web: {image: web, volumes: ["uploads:/uploads"]}
  cache: {image: redis, volumes: ["cache:/data"]}
volumes: {uploads: {}, cache: {}}`;

/** The cluster's backup covers all data, which is on the node `a`. */
function deploy(...manifests: readonly string[]): FakeCluster {
  const world = new FakeCluster([a], { hasPools: true });
  world.submit(putSecret("key"));
  world.submit(
    update({ kind: "configure", spec: { ...defaultBackup, repository, secret: "key" } }),
  );
  world.submit(update({ kind: "cover", isOn: true, rules: [] }));
  for (const manifest of manifests)
    world.submit({ kind: "put_services", specs: parseValid(manifest).services, nowMs: world.now });
  world.run(3_000);
  return world;
}

function backupOf(name: string, fields: Partial<BackupView> = {}): BackupView {
  const common = { replica: "1", lineage: "one", cluster: "c", method: "paused", siblings: [] };
  return { id: name, volume: name, atMs: 0, isEmpty: false, ...common, ...fields };
}

/** Returns `VOLUME on NODE from SOURCE` for each volume that changes. Every volume has files. */
async function choose(world: FakeCluster, backups: readonly BackupView[], as?: string) {
  const context: object = {
    self: a,
    state: new Cell(world.state),
    observations: new Cell(world.observations),
    clock: { now: () => world.now },
    voters: () => [],
    backups: { list: () => [backups], inspect: async () => "present" },
    peers: { list: (_node: string, { name }: { name: string }) => [{ name, status: "current" }] },
  };
  const { data } = await chooseProjectData(context as BackupContext, {
    params: { volume: "shop" },
    query: {},
    body: { scope: "project", as },
    author: "",
    signal: new AbortController().signal,
  });
  return data.map(
    ({ volume, node, source, isEmptied }) =>
      `${volume} on ${node} from ${isEmptied ? "nothing" : source}`,
  );
}

const uploads = backupOf("shop_uploads");
const restoredUploads = "shop_uploads on a from shop_uploads";
const emptiedCache = "shop_cache on a from nothing";

t.test("a cache without a backup is emptied, unless it has a pool", async (t) => {
  t.strictSame(await choose(deploy(shop), [uploads]), [restoredUploads, emptiedCache]);
  const world = deploy(shop.replace("cache: {}", "cache: {x-copies: 1}"));
  convertToPool(world, "shop_cache");
  t.strictSame(await choose(world, [uploads]), [restoredUploads]);
});

t.test("a cache is not emptied if nothing else can be restored", async (t) => {
  const archive = { ...uploads, isArchive: true };
  await t.rejects(choose(deploy(shop), [archive]), /Nothing of shop can be restored/);
});

t.test("data without a repository is passed over only if it has never had one", async (t) => {
  const world = deploy(shop.replace("uploads: {}", "uploads: {x-backup: {to: /own, secret: key}}"));
  const { clusterBackup: _settings, ...state } = world.state;
  world.state = state;
  t.strictSame(await choose(world, [uploads]), [restoredUploads, emptiedCache]);
  const status = { lineage: "one", cluster: "c", repository, sinceMs: 0 };
  world.submit({ kind: "record_backup", name: "shop_cache", nodeId: a, status });
  await t.rejects(choose(world, [uploads]), /shop_cache\. Name the repository's secret/);
});

t.test("a copy spares a volume that the original lacks, whatever backups it has", async (t) => {
  const staging = `name: staging
services: {web: {image: web, volumes: ["uploads:/uploads", "notes:/notes"]}}
volumes: {uploads: {}, notes: {name: notes}}`;
  t.strictSame(await choose(deploy(shop, staging), [uploads, backupOf("notes")], "staging"), [
    "staging_uploads on a from shop_uploads",
  ]);
});

t.test("a copy fills an unwritten synced folder on the node that runs its task", async (t) => {
  const world = deploy();
  world.join("b");
  world.submit({ kind: "set_eligibility", nodeId: a, eligibility: "drain" });
  const delivery = { path: "./files", pieces: [], isRoaming: true as const };
  const mounts = [{ ...volume("staging_files"), delivery }];
  const mode = { kind: "replicated", replicas: 1 } as const;
  world.put({ namespace: "staging", mode, template: template({ mounts }) });
  world.run(3_000);
  world.submit({ kind: "set_eligibility", nodeId: a, eligibility: "active" });
  t.strictSame(await choose(world, [backupOf("shop_files")], "staging"), [
    "staging_files on b from shop_files",
  ]);
});

t.test("replaced files do not come back into a volume that has got a pool since", async (t) => {
  const world = deploy(shop.replace("uploads: {}", "uploads: {x-copies: 1}"));
  const place = { volume: "shop_uploads", node: "a", service: serviceKey("shop", "web"), slot: 1 };
  const replacedData = [{ ...place, id: "first", atMs: 0, untilMs: Infinity }];
  const undo = () =>
    planUndo({ ...world.state, replacedData }, { name: "shop", isScope: true, id: "first" });
  t.equal(undo()?.data.length, 1);
  convertToPool(world, "shop_uploads");
  t.throws(undo, /cannot come back/);
});
