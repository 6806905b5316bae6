import t from "tap";
import { sourceView } from "../../../../src/api/views/source-view.ts";
import { requireSource } from "../../../../src/automation/gitops/update-source.ts";
import { serviceKey } from "../../../../src/lib/index.ts";
import {
  claimSpec,
  config,
  core,
  ingress,
  job,
  pod,
  published,
  web,
  withMetadata,
} from "./manifests.ts";
import { SyncedCluster } from "./synced-cluster.ts";

const withContainer = (container: object, spec = {}) =>
  web("", {
    replicas: 1,
    revisionHistoryLimit: 1,
    template: pod("web", "", {
      containers: [{ name: "main", image: "web:1", ...container }],
      ...spec,
    }),
  });

t.test("pruning waits while a rollout hangs or is rolled back", async (t) => {
  await using shop = await SyncedCluster.start();
  await shop.sync([web(), published("backend")]);
  shop.kube.run();
  await shop.sync([web("web:hangs")]);
  shop.kube.run();
  t.strictSame(await shop.sync([web("web:hangs")]), []);
  shop.kube.cluster.submit({
    kind: "roll_back_service",
    service: serviceKey("shop", "web"),
    nowMs: 0,
  });
  shop.kube.run();
  t.strictSame(await shop.sync([web("web:hangs")]), []);
  await shop.sync([web("web:2")]);
  shop.kube.run();
  t.strictSame(await shop.sync([web("web:2")]), ["prune Service/backend"]);
});

t.test("a ConfigMap stays as long as a retained revision refers to it", async (t) => {
  await using shop = await SyncedCluster.start();
  for (const name of ["a", "b", "c"]) {
    const commit = [config(name), withContainer({ envFrom: [{ configMapRef: { name } }] })];
    await shop.sync(commit);
    shop.kube.run();
    await shop.sync(commit);
  }
  t.strictSame(shop.objects, ["ConfigMap/b", "ConfigMap/c", "Deployment/web"]);
  await shop.sync([config("other")]);
  t.strictSame(shop.objects, ["ConfigMap/other"]);
});

t.test("a pruned Ingress releases its host name, and a renamed one keeps it", async (t) => {
  await using shop = await SyncedCluster.start();
  const owner = () => shop.kube.cluster.state.owners?.get("host shop.test")?.namespace;
  await shop.sync([ingress("a")]);
  await shop.sync([ingress("b")]);
  t.strictSame([shop.objects, owner()], [["Ingress/b"], "shop"]);
  await shop.sync([config("other")]);
  t.equal(owner(), undefined);
});

t.test("only what blocks its successor is pruned before the rollout", async (t) => {
  await using shop = await SyncedCluster.start();
  await shop.sync([config("a"), published("old"), config("b"), config("c")]);
  t.strictSame(await shop.sync([published("new"), web()]), [
    "prune Service/old",
    "create Service/new",
    "create Deployment/web",
  ]);
});

const volumes = [{ name: "data", persistentVolumeClaim: { claimName: "data" } }];
for (const [what, workload] of Object.entries({
  "host port": withContainer({ ports: [{ containerPort: 80, hostPort: 8080 }] }),
  claim: withContainer({ volumeMounts: [{ name: "data", mountPath: "/data" }] }, { volumes }),
})) {
  t.test(`a renamed workload gets the ${what} at once, but not before its wave`, async (t) => {
    await using shop = await SyncedCluster.start();
    const claim = core("PersistentVolumeClaim", "data", { spec: claimSpec });
    await shop.sync([claim, workload]);
    shop.kube.run();
    const renamed = [claim, withMetadata(workload, { name: "app" })];
    const hook = job("job:1", { annotations: { "argocd.argoproj.io/hook": "PreSync" } });
    await t.rejects(shop.sync([hook, ...renamed], { isSuperseded: () => true }), /newer commit/);
    t.strictSame(await shop.sync(renamed), ["prune Deployment/web", "create Deployment/app"]);
  });
}

t.test("what moves to a source that fails stays until that source is repaired", async (t) => {
  await using shop = await SyncedCluster.start();
  const other = new SyncedCluster(shop.kube, "other");
  await shop.sync([config("a"), config("gone"), web(), ingress("web")], { commit: "1" });
  other.recordFailure("2", { isPermanent: true });
  t.strictSame(await shop.sync([config("a")], { commit: "2" }), []);
  t.match(
    sourceView(shop.kube.deps.facts(), requireSource(shop.kube.cluster.state, "shop")).pruning?.[0],
    { state: "awaits_repair", failedSource: "other" },
  );

  other.recordFailure("3", { isPermanent: false });
  t.strictSame(
    await shop.sync([config("a")], { commit: "3" }),
    ["prune Ingress/web"],
    "its host name may be why the other source was refused",
  );

  t.strictSame(await other.sync([web()], { commit: "4" }), []);
  t.strictSame(await shop.sync([config("a")], { commit: "4" }), ["prune ConfigMap/gone"]);
});

t.test("a commit that the review refuses changes nothing, although it also prunes", async (t) => {
  await using shop = await SyncedCluster.start();
  const claim = core("PersistentVolumeClaim", "data", { spec: claimSpec });
  const database = (image: string) => {
    const volumeMounts = [{ name: "data", mountPath: "/var/lib/mysql" }];
    const volumes = [{ name: "data", persistentVolumeClaim: { claimName: "data" } }];
    const template = pod("web", image, {
      containers: [{ name: "db", image, volumeMounts }],
      volumes,
    });
    return web(image, { replicas: 1, template });
  };
  await shop.sync([claim, database("mysql:8.4"), config("old")]);
  shop.kube.run();
  const before = shop.objects;
  await t.rejects(shop.sync([claim, database("mysql:5.7"), config("new")]), /mysql:5\.7/);
  t.strictSame(shop.objects, before);
});
