import t from "tap";
import { serviceKey } from "../../../../src/lib/index.ts";
import { perTier } from "../../../tier.ts";
import { claimSpec, config, core, job, pod, published, secret, web } from "./manifests.ts";
import { SyncedCluster } from "./synced-cluster.ts";

const service = serviceKey("shop", "web");
const imagePath = 'spec.template.spec.containers[name="main"].image';

t.test("an unchanged commit writes nothing, and a diff has paths but no values", async (t) => {
  await using shop = await SyncedCluster.start();
  const objects = [web(), secret("first"), published("web")];
  t.strictSame(await shop.sync(objects), [
    "create Secret/db",
    "create Service/web",
    "create Deployment/web",
  ]);
  shop.kube.run();
  const { index } = shop.kube.cluster.state;
  t.strictSame(shop.drift, []);
  t.strictSame(await shop.sync(objects, { corrects: "all" }), []);
  t.strictSame(await shop.sync([web("web:2"), secret("second")], { isDryRun: true }), [
    "update Secret/db data.password",
    `update Deployment/web ${imagePath}`,
    "prune Service/web",
  ]);
  t.equal(shop.kube.cluster.state.index, index);
});

t.test("one refused object leaves the cluster unchanged", async (t) => {
  await using shop = await SyncedCluster.start();
  await shop.sync([config("old")]);
  const { index } = shop.kube.cluster.state;
  const hostPath = pod("web", "web:1", { hostNetwork: true });
  for (const [objects, message] of [
    [[web("web:1", { replicas: -1 })], /^app.yaml:2: .*replicas/],
    [[web("web:1", { template: hostPath })], /admin/],
    [[published("a"), published("b")], /^app.yaml:3: .*30080/],
    [[core("ResourceQuota", "more")], /admin/],
    [[core("PersistentVolume", "disk")], /admin/],
    [[core("Namespace", "other")], /only to shop/],
    [[config("new")], /already defined at app.yaml:1/],
    [[core("Secret", "db", { data: { password: "hunter2!" } })], /^(?!.*hunter2).*password/],
    [[core("Secret", "db", { stringData: { password: 123456 } })], /^(?!.*123456).*password/],
  ] as const)
    await t.rejects(shop.sync([config("new"), ...objects]), message);
  await t.rejects(shop.sync([core("Namespace", "shop")]), /nothing to deploy/);
  t.equal(shop.kube.cluster.state.index, index);
});

t.test("a renamed Service takes over the port of its predecessor", async (t) => {
  await using shop = await SyncedCluster.start();
  await shop.sync([published("a")]);
  t.strictSame(await shop.sync([published("b")]), ["prune Service/a", "create Service/b"]);
});

t.test("pruning spares claims, their owners and the objects of others", async (t) => {
  await using shop = await SyncedCluster.start();
  const set = web("db:1", {
    replicas: 1,
    volumeClaimTemplates: [{ metadata: { name: "data" }, spec: claimSpec }],
    persistentVolumeClaimRetentionPolicy: { whenDeleted: "Delete" },
  });
  const kept = {
    ...config(""),
    metadata: { name: "kept", annotations: { "helm.sh/resource-policy": "keep" } },
  };
  const claim = core("PersistentVolumeClaim", "files", { spec: claimSpec });
  await shop.sync([
    { ...set, kind: "StatefulSet" },
    claim,
    kept,
    core("Namespace", "shop"),
    ...["a", "owner", "redone"].map((name) => config(name)),
  ]);
  shop.kube.run();
  const { uid } = (await shop.kube.get("ConfigMap", "owner", "shop")).metadata;
  await shop.patch(claim.kind, "files", {
    metadata: { ownerReferences: [{ apiVersion: "v1", kind: "ConfigMap", name: "owner", uid }] },
  });
  await shop.kube.delete("ConfigMap", "redone", "shop");
  for (const name of ["manual", "redone"])
    await shop.kube.apply({ ...config(name), metadata: { name, namespace: "shop" } });
  t.strictSame(await shop.sync([config("a")], { prunes: false }), []);
  t.strictSame(
    shop.drift,
    [
      "Namespace/shop",
      "PersistentVolumeClaim/files",
      "ConfigMap/kept",
      "ConfigMap/owner",
      "StatefulSet/web",
    ].map((name) => `extraneous ${name}`),
  );
  t.strictSame(await shop.sync([config("a")]), ["prune StatefulSet/web"]);
  shop.kube.run();
  t.strictSame(shop.objects, [
    ...["a", "kept", "manual", "owner", "redone"].map((name) => `ConfigMap/${name}`),
    "PersistentVolumeClaim/data-web-0",
    "PersistentVolumeClaim/files",
  ]);
});

t.test("self-healing undoes edits, and only a request undoes a deletion", async (t) => {
  await using shop = await SyncedCluster.start();
  const objects = [config("a"), secret("first"), web()];
  await shop.sync(objects);
  await shop.kube.delete("ConfigMap", "a", "shop");
  await shop.patch("Secret", "db", { stringData: { password: "other" } });
  const containers = [{ name: "main", env: [{ name: "DEBUG", value: "1" }] }];
  await shop.patch("Deployment", "web", {
    spec: { replicas: 5, template: { spec: { containers } } },
  });
  t.strictSame(await shop.sync(objects), []);
  t.strictSame(shop.drift, [
    "missing ConfigMap/a",
    "modified Secret/db",
    "modified Deployment/web",
  ]);
  await shop.sync(objects, { corrects: "modified" });
  const { spec } = await shop.kube.get("Deployment", "web", "shop");
  t.strictSame([spec.replicas, spec.template.spec.containers[0].env], [2, undefined]);
  t.strictSame((await shop.kube.get("Secret", "db", "shop")).data, { password: btoa("first") });
  t.strictSame(shop.drift, ["missing ConfigMap/a"]);
  t.strictSame(await shop.sync(objects, { corrects: "all" }), ["create ConfigMap/a"]);
});

t.test("a key that leaves a Secret's stringData leaves the Secret", async (t) => {
  await using shop = await SyncedCluster.start();
  await shop.sync([secret("first")]);
  await shop.sync([core("Secret", "db", { stringData: { token: "t" } })]);
  t.strictSame((await shop.kube.get("Secret", "db", "shop")).data, { token: btoa("t") });
});

for (const tool of ["skein", "kubectl"]) {
  t.test(`a rollback with ${tool} stays until the user asks`, async (t) => {
    await using shop = await SyncedCluster.start();
    await shop.sync([web()], { chart: "1" });
    await shop.sync([web("web:2")], { chart: "2" });
    if (tool === "kubectl") await shop.patch("Deployment", "web", web());
    else shop.kube.cluster.submit({ kind: "roll_back_service", service, nowMs: 0 });
    t.strictSame(await shop.sync([web("web:2")], { chart: "3", corrects: "modified" }), []);
    t.strictSame(shop.drift, ["rolled_back Deployment/web"]);
    t.strictSame(await shop.sync([web("web:2")], { chart: "3", corrects: "all" }), [
      `update Deployment/web ${imagePath}`,
    ]);
    t.strictSame(shop.drift, []);
  });
}

t.test(
  "autoscaling, a restart, a stop and a suspension are no drift, and outlast an update",
  async (t) => {
    await using shop = await SyncedCluster.start();
    const scaleTargetRef = { apiVersion: "apps/v1", kind: "Deployment", name: "web" };
    const commit = (tag: number, suspend = false) => [
      web(`web:${tag}`),
      core("HorizontalPodAutoscaler", "web", {
        apiVersion: "autoscaling/v2",
        spec: { scaleTargetRef, maxReplicas: 9 },
      }),
      core("CronJob", "report", {
        apiVersion: "batch/v1",
        spec: { schedule: `${tag} * * * *`, suspend, jobTemplate: { spec: job().spec } },
      }),
    ];
    await shop.sync(commit(1));
    const annotations = { "kubectl.kubernetes.io/restartedAt": "now" };
    await shop.patch("Deployment", "web", {
      spec: { replicas: 7, template: { metadata: { annotations } } },
    });
    await shop.patch("CronJob", "report", { spec: { suspend: true } });
    t.strictSame(shop.drift, []);
    const updates = [`update Deployment/web ${imagePath}`, "update CronJob/report spec.schedule"];
    t.strictSame(await shop.sync(commit(2)), updates);
    shop.kube.cluster.submit({ kind: "steer_service", service, action: "stop", nowMs: 0 });
    t.strictSame(shop.drift, []);
    t.strictSame(await shop.sync(commit(3, true)), updates);
    t.equal(shop.kube.cluster.state.services.get(service)?.spec.isStopped, true);
    t.strictSame(await shop.sync(commit(3)), ["update CronJob/report spec.suspend"]);
  },
);

t.test(
  "a Job is replaced when it changes, and does not return after its time to live",
  async (t) => {
    await using shop = await SyncedCluster.start();
    await shop.sync([job()]);
    t.strictSame(await shop.sync([job("job:1", { annotations: { a: "b" } })]), [
      "update Job/migrate metadata.annotations.a",
    ]);
    await t.rejects(shop.sync([job("")]), /image/);
    const changed = [job("job:2", {}, { ttlSecondsAfterFinished: 0 })];
    t.strictSame(await shop.sync(changed), ["replace Job/migrate"]);
    await shop.kube.delete("Job", "migrate", "shop");
    t.strictSame([shop.drift, await shop.sync(changed, { corrects: "all" })], [[], []]);
  },
);

t.test("existing objects are taken over without a new revision or run", async (t) => {
  await using shop = await SyncedCluster.start();
  const objects = [web(), job("job:1", { labels: { app: "job" } }), published("web")];
  await shop.kube.apply(core("Namespace", "shop"));
  for (const body of objects) {
    const path = shop.kube.pathOf({ ...body, metadata: { namespace: "shop" } });
    await shop.kube.request("POST", `${path}?fieldManager=kubectl-create`, { body });
  }
  t.strictSame(await shop.sync(objects), []);
});

t.test("a write in flight is refused after a suspension, a removal or an election", async (t) => {
  for (const interrupt of [
    (shop: SyncedCluster) => shop.putSource({ isSuspended: true }),
    (shop: SyncedCluster) => {
      if (shop.kube.cluster.state.automations)
        shop.kube.cluster.submit({
          kind: "remove_automation",
          record: { kind: "source", name: "shop" },
        });
    },
    (shop: SyncedCluster) => {
      shop.term = 2;
    },
  ]) {
    await using shop = await SyncedCluster.start();
    await shop.sync([config("old")]);
    shop.beforeWrite = () => interrupt(shop);
    await t.rejects(shop.sync([web()]), /out of date/);
    t.strictSame(shop.objects, ["ConfigMap/old"]);
  }
});

/** In the gate, the two cases interrupt alternate writes. */
const writeStride = perTier({ gate: 2, full: 1 });

for (const [offset, next] of ["same", "previous"].entries()) {
  t.test(
    `a sync that is interrupted at any write is completed at the ${next} commit`,
    async (t) => {
      const first = [config("both"), config("old"), web(), job()];
      const second = [config("both", "2"), config("new"), web("web:2"), job("job:2")];
      for (let allowed = offset % writeStride, isDone = false; !isDone; allowed += writeStride) {
        await using shop = await SyncedCluster.start();
        await shop.sync(first);
        let writes = 0;
        shop.beforeWrite = () => {
          writes += 1;
          if (writes > allowed) throw new Error("the leader is lost");
        };
        await shop.sync(second).catch(() => undefined);
        isDone = writes <= allowed;
        shop.beforeWrite = () => undefined;
        shop.term += 1;
        const [before] = await shop.kube.list("Job", "shop");
        await shop.sync(next === "same" ? second : first);
        shop.kube.run();
        await shop.sync(next === "same" ? second : first);
        const [tag, name] = next === "same" ? ["2", "new"] : ["1", "old"];
        t.strictSame(shop.objects, [
          "ConfigMap/both",
          `ConfigMap/${name}`,
          "Deployment/web",
          "Job/migrate",
        ]);
        const images = [...shop.kube.cluster.state.services.values()].map(
          ({ spec }) => spec.template.image,
        );
        const { data } = await shop.kube.get("ConfigMap", "both", "shop");
        t.strictSame(
          [images.sort(), data.value, shop.drift],
          [[`job:${tag}`, `web:${tag}`], tag, []],
        );
        if (before?.spec.template.spec.containers[0].image === `job:${tag}`)
          t.equal(
            (await shop.kube.get("Job", "migrate", "shop")).metadata.uid,
            before.metadata.uid,
          );
      }
    },
  );
}

t.test("an edit to an install hook, which no sync would undo, is no drift", async (t) => {
  await using shop = await SyncedCluster.start();
  const metadata = { name: "db", annotations: { "helm.sh/hook": "pre-install" } };
  await shop.sync([{ ...secret("a"), metadata }]);
  await shop.patch("Secret", "db", { stringData: { password: "b" } });
  t.strictSame(shop.drift, []);
});

t.test("after a restore, a sync repeats only the Jobs that had not succeeded", async (t) => {
  await using shop = await SyncedCluster.start();
  const objects = [job("job:1", { name: "seed" }), job("job:fails")];
  await shop.sync(objects);
  shop.kube.run();
  shop.restoreInventory();
  for (const name of ["seed", "migrate"]) await shop.kube.delete("Job", name, "shop");
  shop.kube.run();
  t.strictSame(await shop.sync(objects, { corrects: "all" }), ["create Job/migrate"]);
});
