import t from "tap";
import { objectBackupHandlers } from "../../../src/features/services/object-backup-handlers.ts";
import { frozenRelease } from "../../../src/model/spec/releases/frozen-releases.ts";
import { type Command, maxClusterVersion, storageOf } from "../../../src/model/state/index.ts";
import { exportObjects } from "../../../src/model/state/objects/object-backup.ts";
import type { SavedObject } from "../../../src/model/state/objects/object-commands.ts";
import { groupsOf } from "../../../src/model/state/replication/groups.ts";
import { matchWhole } from "../../match-whole.ts";
import { startSingleStore } from "../../node/consensus/single-store.ts";
import { storageOf04 } from "../cluster-backup/newer-content.ts";
import { KubeHarness } from "../kubernetes/harness.ts";

const third = frozenRelease("0.3");

t.test(
  "storage records with fields of 0.4 do not pass the gate at cluster version 7",
  async (t) => {
    const { submit, signal, entries } = startSingleStore(7);
    for (const [field, body] of Object.entries(storageOf04)) {
      const outcome = await submit({ kind: "restore_storage", ...body } as Command, { signal });
      t.match(outcome, { kind: "rejected", message: /requires a newer version/ }, field);
    }
    t.equal(entries.length, 1, "the log has only the bootstrap");
  },
);

t.test("a restore leaves out a newer status without a warning", async (t) => {
  const { store, restoreStorage } = startSingleStore(7);
  const { warnings } = await restoreStorage(storageOf04.isLive);
  const [location] = storageOf(store.state.get()).get("shop_data")?.locations ?? [];
  t.strictSame(location?.backup?.success, { atMs: 1, id: "a", bytes: 1 });
  t.equal(warnings, undefined);
});

t.test("a restore leaves out a newer setting of a volume, and says so", async (t) => {
  const { store, restoreStorage } = startSingleStore(7);
  const { warnings } = await restoreStorage(storageOf04.sizeBytes);
  matchWhole(t, warnings, [/^`x-copies.size` requires .* so shop_data is restored without it/]);
  const policy = groupsOf(store.state.get()).get("g1")?.policy;
  t.strictSame(Object.keys(policy ?? {}), ["copies", "snapshots"]);
  const again = await restoreStorage(storageOf04.sizeBytes);
  t.equal(again.warnings, undefined, "a volume that has a record loses nothing");
});

t.test("a client that would not show the warning is refused", async (t) => {
  const { restoreStorage, entries } = startSingleStore(7);
  const request = { release: frozenRelease("0.4") };
  await t.rejects(restoreStorage(storageOf04.sizeBytes, request), { code: "invalid" });
  t.equal(entries.length, 1, "the log has only the bootstrap");
});

t.test("after the upgrade, a restore keeps every field", async (t) => {
  const { store, restoreStorage } = startSingleStore(maxClusterVersion);
  const { warnings } = await restoreStorage(storageOf04.sizeBytes);
  t.equal(groupsOf(store.state.get()).get("g1")?.policy.sizeBytes, 2 ** 30);
  t.equal(warnings, undefined);
});

const pod = `
apiVersion: v1
kind: Pod
metadata: {name: web}
spec: {containers: [{name: web, image: 'web:1', terminationMessagePolicy: FallbackToLogsOnError}]}
`;
const restrictedService = `
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {type: LoadBalancer, ports: [{port: 8443}], loadBalancerSourceRanges: [10.0.0.0/8]}
`;

async function saveObject(manifest: string, kind: string): Promise<SavedObject[]> {
  await using kube = await KubeHarness.start();
  await kube.apply(manifest);
  return exportObjects(kube.cluster.state).filter(({ object }) => object.kind === kind);
}

async function restoreAtVersion7(objects: readonly SavedObject[]) {
  const { deps, signal } = startSingleStore(7);
  const raft = { barrier: async () => undefined };
  const trust = { activeRoot: () => ({ generation: 0 }) };
  const request = { body: { objects, dryRun: false }, author: "local", signal };
  const { handle } = objectBackupHandlers.restoreObjects;
  await handle(request as never, { ...deps, raft, trust } as never);
  return deps.state.get();
}

function backUpWithThird(objects: SavedObject[]) {
  const backup = { objects, omitted: [], storage: [] };
  return objectBackupHandlers.backupObjects.forLegacyClient?.(backup, third).objects;
}

t.test("an object is saved and restored for 0.3 without its dispensable fields", async (t) => {
  const objects = await saveObject(pod, "Pod");
  t.notOk(third.spec.allows(objects[0]?.spec), "the pod has a field of 0.4");
  const [restored] = (await restoreAtVersion7(objects)).services.values();
  t.equal(restored?.spec.template.image, objects[0]?.spec?.template.image);
  t.strictSame(backUpWithThird(objects)?.[0]?.spec, restored?.spec);
});

t.test("an object that would lose a restriction is refused", async (t) => {
  const objects = await saveObject(restrictedService, "Service");
  await t.rejects(restoreAtVersion7(objects), { message: /^Restricting .* requires a newer/ });
  t.throws(() => backUpWithThird(objects), { message: /without its restrictions/ });
});
