// Who gets the deploy review, and what they may see. Its rules are in test/parity/.

import t from "tap";
import type { Command } from "../../../src/model/state/index.ts";
import { SyncedCluster } from "../../automation/gitops/sync/synced-cluster.ts";
import { parseValid } from "../../compose/parse.ts";
import { matchWhole } from "../../match-whole.ts";
import { toObjects } from "../../parity/workload.ts";
import { KubeHarness } from "../kubernetes/harness.ts";
import { template, workload } from "../kubernetes/workloads/manifests.ts";

const noBtrfs = async () => ({
  pools: { unsupported: "Install btrfs-progs.", freeBytes: 0, volumeBytes: {} },
  repositories: {},
});
const replicatedClass = {
  apiVersion: "storage.k8s.io/v1",
  kind: "StorageClass",
  metadata: {
    name: "replicated",
    annotations: { "storageclass.kubernetes.io/is-default-class": "true" },
  },
  provisioner: "skein/local",
  parameters: { copies: "2" },
};

function put(file: string): Command {
  return { kind: "put_services", specs: parseValid(file).services, nowMs: 0 };
}

const database = put(`name: shop
services: {db: {image: "db:1", volumes: ["data:/data"]}}
volumes: {data: {x-copies: 2}}`);

function statefulSet(claim: string, replicas = 1) {
  const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
  return workload("StatefulSet", {
    replicas,
    template: template({ volumeMounts: [{ name: claim, mountPath: "/data" }] }),
    volumeClaimTemplates: [{ metadata: { name: claim }, spec }],
  });
}

t.test("a Git source gets the warnings, in a diff and in a sync", async (t) => {
  await using shop = await SyncedCluster.start();
  await shop.sync(toObjects("Deployment", { volume: "data" }));
  shop.kube.run();
  await shop.kube.apply(replicatedClass);
  shop.kube.checkStorageSupport = noBtrfs;
  for (const isDryRun of [true, false]) {
    await shop.sync(toObjects("Deployment", { volume: "other" }), { isDryRun });
    matchWhole(t, shop.warnings, [
      /PersistentVolumeClaim\/other: .* Install btrfs-progs/,
      /Deployment\/web: shop\/web starts with claim other at \/data/,
      /Deployment\/web: .* Install btrfs-progs/,
      /PersistentVolumeClaim\/data .* is never pruned/,
    ]);
  }
});

t.test("a Git revert does not put a database back on its old image", async (t) => {
  await using shop = await SyncedCluster.start();
  const sync = (image: string) => shop.sync(toObjects("StatefulSet", { image, volume: "data" }));
  for (const image of ["mongo:7.0", "mongo:8.0"]) {
    await sync(image);
    shop.kube.run();
  }
  await t.rejects(sync("mongo:7.0"), /cannot go back to mongo:7\.0/);
});

t.test("a StatefulSet that is recreated warns only if its claim template is renamed", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(statefulSet("data"));
  api.run();
  await api.delete("StatefulSet", "web");
  api.run();
  t.equal((await api.tryApply(statefulSet("data"), { query: "dryRun=All" })).warnings, "");
  t.match(
    (await api.tryApply(statefulSet("other"))).warnings,
    /leaves the data of volume default_data-web-0/,
  );
});

t.test("kubectl scale checks the nodes for the claims that it adds", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(replicatedClass, statefulSet("data"));
  api.checkStorageSupport = noBtrfs;
  const { status, warnings } = await api.request(
    "PATCH",
    `${api.pathOf(statefulSet("data"))}/scale`,
    {
      body: { spec: { replicas: 2 } },
      contentType: "application/merge-patch+json",
    },
  );
  t.equal(status, 200);
  t.strictSame(warnings.match(/data-web-\d/g), ["data-web-1"]);
});

t.test("a token is told nothing of another namespace that shares its volume", async (t) => {
  await using api = await KubeHarness.start();
  api.cluster.submit(
    put(`name: audit
services: {scanner: {image: "scan:1", volumes: ["theirs:/data", "evidence:/out"]}}
volumes: {theirs: {name: shop_data}, evidence: {}}`),
  );
  const [id] = api.createToken({ role: "deploy", namespaces: ["shop"] }).split(".");
  const { deployGate, signal } = api.deps;
  const preview = async (author: string) =>
    JSON.stringify(await deployGate.preview([database], { author, signal }));
  for (const support of [api.checkStorageSupport, noBtrfs]) {
    api.checkStorageSupport = support;
    t.match(await preview("local"), /audit_evidence/);
    t.match(await preview(`token ${id}`), /shop_data/);
    t.notMatch(await preview(`token ${id}`), /audit|scanner/);
  }
});

t.test("a token is not told the backup repository of a storage class", async (t) => {
  await using api = await KubeHarness.start();
  const body = { kind: "sealed", key: "", box: "" } as const;
  api.cluster.submit({
    kind: "put_value",
    value: { kind: "secret", name: "key" },
    version: 1,
    body,
    nowMs: 0,
  });
  await api.apply({ ...replicatedClass, parameters: { backupTo: "/vault", backupSecret: "key" } });
  api.checkStorageSupport = async () => ({ repositories: { "/vault": "/vault is missing." } });
  const token = api.createToken({ role: "deploy", namespaces: ["default"] });
  for (const object of toObjects("Deployment", { volume: "data" })) {
    t.match((await api.tryApply(object, { query: "dryRun=All" })).warnings, /vault is missing/);
    const { warnings } = await api.tryApply(object, { token });
    t.match(warnings, /cannot be backed up/);
    t.notMatch(warnings, /vault/);
  }
});

t.test("viewers get no node's answer, and the daemon's own commands get no review", async (t) => {
  await using api = await KubeHarness.start();
  api.checkStorageSupport = noBtrfs;
  const { deployGate, signal } = api.deps;
  const accepted = { kind: "accepted", index: 1 } as const;
  const admit = (author: string) =>
    deployGate.admit(database, async () => accepted, { author, signal, isPublic: true });
  t.has(await admit("local"), {
    message: "Volume shop_data needs a pool on 2 nodes, but none can have one.",
  });
  t.equal(await admit(""), accepted);
});

t.test("exports to the volume's own node get a warning when they are scheduled", async (t) => {
  await using api = await KubeHarness.start();
  const exporting = (settings: string) =>
    put(`name: shop
services: {db: {image: "db:1", volumes: ["data:/data"]}}
volumes: {data: {x-export: ${settings}}}`);
  const warningsOf = async (command: Command) => {
    api.sync();
    const caller = { author: "local", signal: api.deps.signal };
    return (await api.deps.deployGate.preview([command], caller)).warnings;
  };
  const local = exporting('"@daily"');
  t.strictSame(await warningsOf(exporting('{cron: "@daily", directory: /mnt/backups}')), []);
  matchWhole(t, await warningsOf(local), [
    "The exports of shop_data stay on the volume's own node",
  ]);
  api.cluster.submit(local);
  t.strictSame(await warningsOf(local), [], "not again");
});

t.test("a new class with copies is warned that deleting a claim deletes them", async (t) => {
  await using api = await KubeHarness.start();
  const warningsOf = async (name: string, fields: object) =>
    (await api.tryApply({ ...replicatedClass, metadata: { name }, ...fields })).warnings;
  t.match(await warningsOf("by-default", {}), "deletes all its copies and snapshots");
  t.notMatch(await warningsOf("retained", { reclaimPolicy: "Retain" }), "reclaimPolicy");
  t.notMatch(await warningsOf("plain", { parameters: {} }), "reclaimPolicy");
});
