// A release outlasts its source, and its objects outlast a move, a rotation or a rollback.

import t from "tap";
import { failureOf, needs } from "../render-harness.ts";
import { SyncedCluster } from "../sync/synced-cluster.ts";
import { claim, configMap, deployment, hook, job, keptSecret, onlyOnInstall } from "./charts.ts";
import { startRelease } from "./release-harness.ts";

const needsHelm = () => needs("bwrap", "helm");

t.setTimeout(900_000);

t.test("a source that is added again reruns no Job", needsHelm(), async (t) => {
  const { push, kube, shop } = await startRelease(t, {
    seed: onlyOnInstall(job("seed")),
    report: job("report"),
  });
  await push();
  for (const name of ["seed", "report"]) await kube.delete("Job", name, "shop");
  shop.addAgain();
  t.strictSame(await push(), []);
  t.strictSame(await push({}, { corrects: "all" }), ["create Job/report"]);
});

t.test("a source that is added again resets no value", needsHelm(), async (t) => {
  const { push, helm, chartPath, image, shop } = await startRelease(t, { web: deployment() });
  await push();
  await helm("upgrade", "shop", chartPath, "--set=version=7");
  shop.addAgain();
  t.match(await failureOf(push()), /would reset: version\./, "one that was set by hand");
  await push({}, { settings: { helmValues: "version: 7" } });
  shop.addAgain();
  t.match(await failureOf(push()), /would reset: version\./, "one of the earlier source");
  t.equal(await image(), "web:7");
});

t.test("correcting drift keeps a rotated value that Helm would keep", needsHelm(), async (t) => {
  const { push, kube, shop } = await startRelease(t, {
    db: `${keptSecret}  user: ${btoa("shop")}\n  salt: {{ randAlpha 8 | b64enc }}`,
  });
  const read = async () => (await kube.get("Secret", "db", "shop")).data;
  await push();
  const installed = await read();
  for (const corrects of ["modified", "all"] as const) {
    const edited = btoa(corrects);
    await shop.patch("Secret", "db", { data: { password: edited, user: edited, salt: edited } });
    await push({}, { corrects });
    t.strictSame(await read(), { ...installed, password: edited });
    t.strictSame(shop.drift, []);
  }
  shop.addAgain();
  t.strictSame(await push(), []);
});

t.test("a commit moves objects between the charts of two sources", needsHelm(), async (t) => {
  const moved = `${claim("data")}---\n${configMap("b")}`;
  const { push, open, kube } = await startRelease(t, { a: configMap("a"), moved });
  const db = new SyncedCluster(kube, "db");
  const syncDb = async () => {
    await using rendered = await open({}, { path: "db" });
    return await db.sync([], { rendered });
  };
  await push({
    "db/Chart.yaml": "{apiVersion: v2, name: db, version: 1.0.0}",
    "db/templates/moved.yaml": moved,
  });
  const { uid } = (await kube.get("ConfigMap", "b", "shop")).metadata;
  await push({ "app/templates/moved.yaml": null });
  await syncDb();
  t.has((await kube.get("ConfigMap", "b", "shop")).metadata, {
    uid,
    annotations: { "meta.helm.sh/release-name": "db" },
  });

  db.putSource({ namespace: "shop", url: "https://git.test/db" });
  t.match(await failureOf(push({ "app/templates/moved.yaml": moved })), /managed by the source db/);
});

t.test("self-healing undoes no part of a rollback with Helm", needsHelm(), async (t) => {
  const { push, helm, image, shop } = await startRelease(t, {
    config: configMap("config", "{{ .Values.version }}"),
    web: deployment(),
  });
  await push();
  await push({ "app/values.yaml": "version: 2" });
  await helm("rollback", "shop", "1");
  t.strictSame(await push({}, { corrects: "modified" }), []);
  t.match(shop.warnings.join(), "was rolled back");
  await push({}, { corrects: "all" });
  t.strictSame([await image(), shop.drift], ["web:2", []]);
});

t.test("a directive that Helm would ignore is refused, or warns", needsHelm(), async (t) => {
  const onDelete = "argocd.argoproj.io/hook: PostDelete";
  const { push, listRuns, shop } = await startRelease(t, {
    config: configMap("config"),
    wipe: job("wipe", onDelete),
    seed: job("seed", `${hook("post-install")}, argocd.argoproj.io/hook: Skip`),
  });
  t.match(await failureOf(push()), /Job\/wipe .*`helm rollback` would run it/);
  await push({ "app/templates/wipe.yaml": job("wipe", `${hook("post-delete")}, ${onDelete}`) });
  await push({ "README.md": "text" });
  t.strictSame(listRuns(), ["seed"]);
  t.match(shop.warnings.join(), /Job\/seed: its directives .* have no effect/);
});
