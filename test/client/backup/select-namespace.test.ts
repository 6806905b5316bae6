import t from "tap";
import { exportStorage } from "../../../src/automation/cluster-backup/storage-backup.ts";
import type { BackupContent } from "../../../src/client/backup/backup-format.ts";
import { listSharedStorage } from "../../../src/client/backup/rebuild/shared-storage.ts";
import { selectNamespace } from "../../../src/client/backup/select-namespace.ts";
import { nodeId, serviceKey } from "../../../src/lib/index.ts";
import { exportObjects } from "../../../src/model/state/objects/object-backup.ts";
import { recordsOf } from "../../../src/model/state/objects/stored-object.ts";
import { parseValid } from "../../compose/parse.ts";
import { KubeHarness } from "../../features/kubernetes/harness.ts";
import { claim, deployment, storageClass } from "../../features/kubernetes/storage/manifests.ts";
import { matchWhole } from "../../match-whole.ts";

const empty: BackupContent = { services: [], quotas: {}, maxVoters: 5 };
const nothing = { values: new Set<string>(), objects: new Set<string>() };

t.test("a namespace gets its objects, their volumes and a missing class", async (t) => {
  await using api = await KubeHarness.start();
  const nfs = { provisioner: "skein/nfs", parameters: { server: "files.test", share: "/export" } };
  await api.apply(
    { apiVersion: "v1", kind: "Namespace", metadata: { name: "blog" } },
    storageClass("files", nfs),
    storageClass("unused"),
    claim("data", { storageClassName: "files" }),
    claim("data", {}, "blog"),
    deployment("web", "data"),
  );
  for (const { name, uid } of recordsOf(api.cluster.state, "volume").values())
    api.cluster.submit({ kind: "mark_volume", name, uid, nodeId: nodeId("n1"), event: "used" });
  const { state } = api.cluster;
  const content = { ...empty, objects: exportObjects(state), ...exportStorage(state) };
  const kindsOf = ({ objects = [] }: BackupContent) => objects.map(({ object }) => object.kind);
  const own = ["PersistentVolume", "PersistentVolumeClaim", "Deployment"];

  const selected = selectNamespace(content, "default", nothing);
  t.same(kindsOf(selected), ["StorageClass", ...own]);
  t.same(
    selected.storage?.map(({ namespace }) => namespace),
    ["default"],
  );
  t.equal(selected.maxVoters, null);
  matchWhole(t, listSharedStorage(selected), [
    { name: /^default_data-/, writers: ["default/web"] },
  ]);

  const withClass = { ...nothing, objects: new Set(["StorageClass//files"]) };
  t.same(kindsOf(selectNamespace(content, "default", withClass)), own);
});

t.test("a namespace gets its own secrets, and shared ones only if they are missing", async (t) => {
  const { services } = parseValid(`name: shop
services: {web: {image: "web:1", secrets: [shop_key, common]}}
secrets: {shop_key: {external: true}, common: {external: true}}`);
  const values = ["shop_key", "shop_spare", "common", "blog_key", "cluster-backup"].map((name) => ({
    kind: "secret" as const,
    name,
    version: 1,
    isCurrent: true,
    isTemplate: false,
    goesWithUsers: false,
    labels: {},
    body: "",
  }));
  const owners = values
    .filter(({ name }) => name.startsWith("shop_"))
    .map(({ kind, name }) => ({ kind, name, namespace: "shop" }));
  const select = (...present: string[]) => {
    const existing = { ...nothing, values: new Set(present.map((name) => `secret ${name}`)) };
    return selectNamespace({ ...empty, services, values, owners }, "shop", existing).values?.map(
      ({ name }) => name,
    );
  };
  t.same(select(), ["shop_key", "shop_spare", "common"]);
  t.same(select("shop_key", "shop_spare", "common"), ["shop_key"]);
});

t.test("a namespace gets a host path only where its own services used it", async (t) => {
  const locations = ["blog", "shop"].map((namespace, i) => ({
    slot: 1,
    nodeId: nodeId(`n${i}`),
    nodeName: `n${i}`,
    users: [serviceKey(namespace, "db")],
    hasData: true,
  }));
  const storage = [{ name: "/srv/data", kind: "path" as const, namespace: "blog", locations }];
  const selected = selectNamespace({ ...empty, storage }, "shop", nothing);
  t.same(
    selected.storage?.[0]?.locations.map(({ nodeName }) => nodeName),
    ["n1"],
  );
});
