import t from "tap";
import type { Document } from "../../../features/kubernetes/harness.ts";
import { matchWhole } from "../../../match-whole.ts";
import { config, core, ingress, job, secret, web, withMetadata } from "./manifests.ts";
import { SyncedCluster } from "./synced-cluster.ts";

const flux = "kustomize.toolkit.fluxcd.io";
const argo = "argocd.argoproj.io";
const annotate = (object: Document, key: string, value: string) =>
  withMetadata(object, { annotations: { [key]: value } });

t.test("a guard against pruning holds, from Git or from the cluster", async (t) => {
  const guards = [
    { labels: { [`${flux}/prune`]: "disabled" } },
    { annotations: { [`${flux}/prune`]: "Disabled" } },
    { annotations: { [`${flux}/reconcile`]: "disabled" } },
    { annotations: { [`${argo}/sync-options`]: "PruneLast=true, Prune=confirm" } },
    { annotations: { [`${argo}/sync-options`]: "Delete=false" } },
  ];
  for (const metadata of guards) {
    await using shop = await SyncedCluster.start();
    await shop.sync([config("git"), config("live")]);
    await shop.sync([withMetadata(config("git"), metadata), config("live")]);
    await shop.patch("ConfigMap", "live", { metadata });
    t.strictSame(await shop.sync([config("other")]), ["create ConfigMap/other"]);
    t.strictSame(await shop.sync([config("other")]), []);
    t.match(shop.warnings.join(), "ConfigMap/live is no longer in the repository");
  }
});

t.test("a hook for deletion or failure never runs", async (t) => {
  await using shop = await SyncedCluster.start();
  for (const hook of ["PostDelete", "PreDelete", "SyncFail"]) {
    await shop.sync([config("a"), annotate(job(), `${argo}/hook`, hook)]);
    t.strictSame(shop.objects, ["ConfigMap/a"]);
    matchWhole(t, shop.warnings, [`${hook}\` never runs`]);
  }
});

t.test("later waves wait for a hook, and are not applied if it fails", async (t) => {
  await using shop = await SyncedCluster.start();
  const commit = (image: string) => [
    annotate(config("last"), `${argo}/sync-wave`, "1"),
    web(),
    annotate(
      job(image, {}, { backoffLimit: 0, ttlSecondsAfterFinished: 0 }),
      `${argo}/hook`,
      "PreSync",
    ),
  ];
  // The sync asks this whenever it is about to wait.
  const waits: string[] = [];
  const isSuperseded = () => {
    waits.push(shop.objects.join(" "));
    shop.kube.run();
    return false;
  };
  const sync = (image: string) => shop.sync(commit(image), { isSuperseded });
  await t.rejects(sync("job:fails"), /Job\/migrate failed/);
  await t.rejects(sync("job:fails"), /Job\/migrate failed/);
  t.equal(waits.length, 1, "a retry does not run it again");
  await shop.kube.delete("Job", "migrate", "shop");
  await t.rejects(sync("job:fails"), /Job\/migrate failed/);
  t.strictSame(await sync("job:1"), [
    "replace Job/migrate",
    "create Deployment/web",
    "create ConfigMap/last",
  ]);
  t.strictSame(waits.slice(2), ["Job/migrate", "Deployment/web Job/migrate"]);
});

t.test(
  "an object that is only created, or is paused in the cluster, keeps its value",
  async (t) => {
    await using shop = await SyncedCluster.start();
    const commit = (value: string) => [
      annotate(secret(value), `${flux}/ssa`, "IfNotPresent"),
      config("paused", value),
    ];
    await shop.sync(commit("1"));
    await shop.patch("ConfigMap", "paused", {
      metadata: { annotations: { [`${flux}/reconcile`]: "disabled" } },
    });
    t.strictSame(await shop.sync(commit("2"), { corrects: "all" }), []);
    matchWhole(t, shop.warnings, ["ConfigMap/paused: it is not updated"]);
  },
);

t.test("`force` replaces an object whose immutable field changes", async (t) => {
  await using shop = await SyncedCluster.start();
  const immutable = (value: string) => ({ ...config("a", value), immutable: true });
  await shop.sync([immutable("1")]);
  await t.rejects(shop.sync([immutable("2")]), /immutable/);
  t.strictSame(await shop.sync([annotate(immutable("2"), `${flux}/force`, "enabled")]), [
    "replace ConfigMap/a",
  ]);
});

t.test("unknown directives, variables and custom resources are refused", async (t) => {
  await using shop = await SyncedCluster.start();
  shop.putSource({ variables: { DOMAIN: "shop.test" } });
  for (const [object, message] of [
    [annotate(config("a"), `${flux}/prune`, "false"), /prune: false` is not a directive/],
    [annotate(job(), `${argo}/hook`, "PostDelet"), /not a directive/],
    [annotate(config("a"), `${argo}/sync-options`, "Prun=false"), /not a directive/],
    [secret(`\${PASSWORD}`), /data.password refers to a variable/],
    [config("a", `www.\${DOMAIN:=x}`), /the variable DOMAIN/],
    [core("HelmRelease", "a", { apiVersion: "helm.toolkit.fluxcd.io/v2" }), /--chart-host/],
    [core("Application", "a", { apiVersion: "argoproj.io/v1alpha1" }), /skein source add/],
  ] as const)
    await t.rejects(shop.sync([object]), message);
  await shop.sync([
    annotate(secret(`\${PASSWORD}`), `${flux}/substitute`, "disabled"),
    config("a", `\${OTHER}`),
  ]);
  t.match(shop.warnings.join(), /^app.yaml:2: .*the variable OTHER/);
});

t.test("a warning of the API lasts as long as its cause", async (t) => {
  await using shop = await SyncedCluster.start();
  const route = annotate(ingress("web"), "nginx.ingress.kubernetes.io/proxy-buffer-size", "8k");
  await shop.sync([route]);
  await shop.sync([route, config("other")]);
  t.match(shop.warnings.join(), "proxy-buffer-size");
  await shop.sync([ingress("web")]);
  t.notMatch(shop.warnings.join(), "proxy-buffer-size");
});

t.test(
  "a claim with a misspelt protection fails the sync, and a valid one keeps its warning",
  async (t) => {
    await using shop = await SyncedCluster.start();
    const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
    const claim = core("PersistentVolumeClaim", "data", { spec });
    await t.rejects(shop.sync([annotate(claim, "skein/copy", "2")]), /unknown setting/);
    const scheduled = annotate(claim, "skein/backupCron", "0 3 * * *");
    await shop.sync([scheduled]);
    await shop.sync([scheduled, config("other")]);
    t.match(shop.warnings.join(), "skein/backupCron");
  },
);
