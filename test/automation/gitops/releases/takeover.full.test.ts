// A source takes over from a user's Helm, and from an earlier leader.

import t from "tap";
import { startRevisionCleanup } from "../../../../src/automation/gitops/releases/io/abandoned-revisions.ts";
import { listAbandoned } from "../../../../src/automation/gitops/releases/revisions.ts";
import { until } from "../../../until.ts";
import { failureOf, needs } from "../render-harness.ts";
import { configMap, deployment, hook, job, keptSecret, randomSecret } from "./charts.ts";
import { startRelease } from "./release-harness.ts";

const needsHelm = () => needs("bwrap", "helm");
const secondVersion = { "app/values.yaml": "version: 2" };

t.setTimeout(900_000);

t.test("a release is adopted by its name, and never doubled or reset", needsHelm(), async (t) => {
  const { push, helm, chartPath, password, history, listRuns, shop } = await startRelease(t, {
    db: keptSecret,
    old: configMap("old"),
    web: deployment(),
    seed: job("seed", hook("post-install")),
  });
  // Client-side, as Helm 3 always installs.
  const isHelm3 = (await helm("version", "--short")).startsWith("v3.");
  await helm(
    "install",
    "db",
    chartPath,
    "--create-namespace",
    "--set=version=2",
    ...(isHelm3 ? [] : ["--server-side=false"]),
  );
  const first = await password();
  const named = (release: string) => ({ settings: { release } });
  t.match(await failureOf(push()), /already installed .* --release db/);
  t.match(await failureOf(push({}, named("other"))), /Secret\/db belongs to the release db/);
  t.match(await failureOf(push({}, named("db"))), /would reset: version\./);
  t.strictSame(await push({ ...secondVersion, "app/templates/old.yaml": null }, named("db")), []);
  t.match(shop.warnings.join(), "ConfigMap/old is no longer in the release");
  t.match(await failureOf(push({}, named("other"))), /cannot rename/);
  t.strictSame(history(), ["db 1 superseded", "db 2 deployed"]);
  t.equal(await password(), first);
  t.strictSame(listRuns(), ["seed"]);
});

t.test("a user's upgrade or uninstall stands until a sync is requested", needsHelm(), async (t) => {
  const { push, helm, chartPath, pauseAt, resume, history, image, shop } = await startRelease(t, {
    web: deployment(),
    migrate: job("migrate", hook("pre-upgrade")),
  });
  await push();
  const upgrading = helm("upgrade", "shop", chartPath, "--set=version=7");
  await Promise.race([pauseAt("migrate"), upgrading]);
  t.match(await failureOf(push({}, { corrects: "all" })), /^conflict: .* is pending-upgrade/);
  t.strictSame(listAbandoned(shop.kube.cluster.state, shop.term + 1), []);
  resume();
  await upgrading;
  t.strictSame(await push({ "README.md": "text" }), []);
  t.strictSame(shop.drift, ["modified Deployment/web"]);
  await push({}, { corrects: "all" });
  t.equal(await image(), "web:1");
  t.equal(history().at(-1), "shop 3 deployed");

  await helm("uninstall", "shop");
  t.strictSame(await push(), []);
  t.strictSame(await push({}, { corrects: "all" }), ["create Deployment/web"]);
});

t.test("a new leader resumes an installation, and repeats no hook", needsHelm(), async (t) => {
  const { push, pauseAt, resume, history, listRuns, password, shop } = await startRelease(t, {
    db: randomSecret("db"),
    key: randomSecret("key", hook("pre-install")),
    prepare: job("prepare", hook("pre-install", "hook-succeeded")),
    seed: job("seed", hook("post-install")),
    welcome: job("welcome", hook("post-install")),
  });
  const deposed = failureOf(push());
  await Promise.race([pauseAt("seed"), deposed]);
  const passwords = [await password(), await password("key")];
  shop.term += 1;
  resume();
  t.match(await deposed, /out of date/);
  t.strictSame([history(), listRuns()], [["shop 1 pending-install"], ["prepare", "seed"]]);

  await push();
  t.strictSame([history(), listRuns()], [["shop 1 deployed"], ["prepare", "seed", "welcome"]]);
  t.strictSame([await password(), await password("key")], passwords);
});

t.test("an upgrade that a suspension ends does not stay pending", needsHelm(), async (t) => {
  const { push, pauseAt, resume, history, listRuns, image, helm, shop, kube } = await startRelease(
    t,
    {
      web: deployment(),
      migrate: job("migrate", hook("pre-upgrade")),
    },
  );
  await using _cleanup = startRevisionCleanup(kube.deps, () =>
    listAbandoned(kube.cluster.state, shop.term),
  );
  await push();
  const fenced = failureOf(push(secondVersion));
  await Promise.race([pauseAt("migrate"), fenced]);
  t.equal(history().at(-1), "shop 2 pending-upgrade");
  shop.putSource({ isSuspended: true });
  resume();
  t.match(await fenced, /out of date/);
  await until("the revision has failed", async () => history().includes("shop 2 failed"));
  t.match(await helm("status", "shop"), "STATUS: failed");
  t.equal(await image(), "web:1");

  shop.putSource({ isSuspended: false });
  await push();
  t.strictSame([history().at(-1), listRuns()], ["shop 2 deployed", ["migrate"]]);
  t.equal(await image(), "web:2");
});

t.test("the objects in an inventory of 0.3 become a release", needsHelm(), async (t) => {
  const { push, open, shop, history, password, listRuns } = await startRelease(t, {
    db: keptSecret,
    seed: job("seed", hook("post-install")),
  });
  await using chart = await open({});
  const data = { password: btoa("generated") };
  const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: "db" }, data };
  await shop.sync([secret], { chart: chart.format === "chart" ? chart.filesDigest : "" });
  t.strictSame(await push(), []);
  await push(secondVersion);
  t.strictSame(history(), ["shop 1 superseded", "shop 2 deployed"]);
  t.strictSame([await password(), listRuns()], [data.password, []]);
});
