import { randomBytes } from "node:crypto";
import { gzipSync } from "node:zlib";
import t from "tap";
import { decodeRelease } from "../../../../src/automation/gitops/releases/io/release-store.ts";
import { ageRecipients } from "../../../../src/automation/gitops/render/io/age-key.ts";
import { upgradeTimeoutMinutes } from "../../../../src/automation/gitops/render/limits.ts";
import { encodeState } from "../../../../src/model/state/fsm/snapshot.ts";
import { matchWhole } from "../../../match-whole.ts";
import { failureOf, needs } from "../render-harness.ts";
import {
  claim,
  configMap,
  deployment,
  hook,
  job,
  keptSecret,
  onlyOnInstall,
  randomSecret,
} from "./charts.ts";
import { startRelease } from "./release-harness.ts";

const needsHelm = () => needs("bwrap", "helm");
const version = (value: number | string) => ({ "app/values.yaml": `version: ${value}` });
const migration = job(
  "migrate",
  hook("pre-install,pre-upgrade"),
  'image: "job:{{ .Values.version }}"',
);

t.setTimeout(900_000);

t.test("a chart is installed once, and then upgraded", needsHelm(), async (t) => {
  const { push, password, listRuns, history, image, kube, shop } = await startRelease(t, {
    db: keptSecret,
    web: deployment(),
    seed: onlyOnInstall(job("seed")),
    convert: job("convert", hook("pre-upgrade", "hook-succeeded")),
    check: job("check", hook("test")),
    apis: configMap("apis", '{{ .Capabilities.APIVersions.Has "gateway.networking.k8s.io/v1" }}'),
  });
  await push();
  const first = await password();
  t.strictSame(listRuns(), ["seed"]);
  t.has(await kube.get("ConfigMap", "apis", "shop"), { data: { value: "true" } });

  t.strictSame(await push({ ...version("1 # a comment"), "README.md": "text" }), []);
  const diff = await push(version(2), { isDryRun: true });
  t.match(diff.join(), /update Deployment\/web .*create Job\/convert hook/);
  t.strictSame(history(), ["shop 1 deployed"], "neither a comment nor a diff is a revision");

  await push();
  t.strictSame(history(), ["shop 1 superseded", "shop 2 deployed"]);
  t.equal(await image(), "web:2");
  t.equal(await password(), first);
  t.strictSame(listRuns(), ["seed", "convert"]);
  t.notOk(shop.objects.includes("Job/convert"), "the deletion policy holds");
});

t.test(
  "a failed hook stops the rollout, and runs again only on request",
  needsHelm(),
  async (t) => {
    const { push, listRuns, image, history, shop } = await startRelease(t, {
      web: deployment(),
      migration,
    });
    t.match(await failureOf(push(version("fails"))), /^render_failed: .*pre-install.*migrate/s);
    t.notOk(shop.objects.includes("Deployment/web"));
    await push(version(1));
    t.strictSame(history(), ["shop 1 deployed"], "the corrected commit is an installation");

    const failure = /^render_failed: .*pre-upgrade hooks failed.*migrate/s;
    t.match(await failureOf(push(version("fails"))), failure);
    t.match(await failureOf(push({ "README.md": "text" })), failure);
    t.equal(listRuns().length, 3);
    t.match(await failureOf(push({}, { corrects: "all" })), failure);
    t.equal(listRuns().length, 4);
    t.equal(await image(), "web:1");
  },
);

t.test("an object that the API refuses runs no hook", needsHelm(), async (t) => {
  const { push, listRuns, history } = await startRelease(t, {
    web: deployment("imag: web"),
    migration,
  });
  t.match(await failureOf(push()), /^invalid: app\/templates\/web.yaml: .*imag/);
  t.strictSame([listRuns(), history()], [[], []]);
});

t.test("Helm deletes no claim, and nothing while pruning is off", needsHelm(), async (t) => {
  const { push, shop, kube } = await startRelease(t, {
    kept: configMap("kept"),
    old: configMap("old"),
    data: claim("data"),
    scratch: claim("scratch", hook("pre-install,pre-upgrade")),
  });
  const listClaims = async () =>
    (await kube.list("PersistentVolumeClaim", "shop")).map(({ metadata }) => [
      metadata.uid,
      metadata.deletionTimestamp,
    ]);
  await push();
  const claims = await listClaims();
  t.equal(claims.length, 2);
  await push(
    { "app/templates/old.yaml": null, "app/templates/data.yaml": null },
    { prunes: false },
  );
  t.strictSame(shop.drift, ["extraneous ConfigMap/old", "extraneous PersistentVolumeClaim/data"]);
  t.strictSame(await push(), ["prune ConfigMap/old"]);
  t.strictSame(await listClaims(), claims);
});

t.test(
  "drift is healed from the stored revision, unless that was edited",
  needsHelm(),
  async (t) => {
    const { push, shop, password, listRuns, history } = await startRelease(t, {
      db: randomSecret("db"),
      migration,
    });
    await push();
    const first = await password();
    await shop.patch("Secret", "db", { stringData: { password: "edited" } });
    t.strictSame(shop.drift, ["modified Secret/db"]);
    await push({}, { corrects: "modified" });
    t.equal(await password(), first);
    t.strictSame([shop.drift, listRuns()], [[], ["migrate"]]);

    const revision = "sh.helm.release.v1.shop.v1";
    const release = await decodeRelease(await shop.kube.get("Secret", revision, "shop"));
    const edit = (fields: object) => {
      const packed = gzipSync(
        JSON.stringify({ ...release, manifest: configMap("edited"), ...fields }),
      );
      return shop.patch("Secret", revision, { stringData: { release: packed.toString("base64") } });
    };
    await edit({ namespace: "default" });
    t.match(await failureOf(push()), /names the namespace default/);
    await edit({});
    await push({}, { corrects: "all" });
    t.notOk(shop.objects.includes("ConfigMap/edited"));
    t.equal(history().at(-1), "shop 2 deployed");
  },
);

t.test("lookups and hooks have only the rights of the source", needsHelm(), async (t) => {
  const { push, kube } = await startRelease(t, {
    all: configMap(
      "all",
      '{{ range (lookup "v1" "Secret" "" "").items }}{{ .metadata.name }}{{ end }}',
    ),
  });
  await kube.apply("{apiVersion: v1, kind: Secret, metadata: {name: private}}");
  await push();
  t.strictSame((await kube.get("ConfigMap", "all", "shop")).data, { value: "" });
  const refusal = /limited to the namespaces shop/;
  const lookup = configMap("one", '{{ lookup "v1" "Secret" "default" "private" }}');
  t.match(await failureOf(push({ "app/templates/a.yaml": lookup })), refusal);
  const outside = randomSecret("outside, namespace: default", hook("pre-upgrade"));
  t.match(await failureOf(push({ "app/templates/a.yaml": outside })), refusal);
  t.equal((await kube.list("Secret")).length, 1);
});

t.test("a schema that refers to a URL is skipped with a warning", needsHelm(), async (t) => {
  const { push, shop, kube } = await startRelease(t, { a: configMap("a") });
  const schema = (version: object) => ({
    "app/values.schema.json": JSON.stringify({ properties: { version } }),
  });
  t.match(await failureOf(push(schema({ type: "string" }))), /^render_failed: .*want string/s);
  // This server answers, but not in the sandbox.
  t.strictSame(await push(schema({ $ref: `${kube.url}/version` })), ["create ConfigMap/a"]);
  matchWhole(t, shop.warnings, [/values are not validated/]);
});

t.test("decrypted values are stored only sealed", needs("bwrap", "helm", "sops"), async (t) => {
  const { push, kube, encrypt, ageKey, password } = await startRelease(t, {
    db: randomSecret("db").replace("randAlpha 24", ".Values.password"),
  });
  const plain = "correct-horse-battery";
  await push({
    "app/values.yaml": encrypt(ageRecipients(ageKey).cluster, "a.yaml", `password: ${plain}`),
  });
  t.equal(await password(), btoa(plain));
  const { data } = await kube.get("Secret", "sh.helm.release.v1.shop.v1", "shop");
  const snapshot = Buffer.from(encodeState(kube.cluster.state));
  t.ok(snapshot.includes("sh.helm.release.v1.shop.v1"));
  for (const text of [plain, btoa(plain), data.release, atob(data.release)])
    t.notOk(snapshot.includes(text));
});

t.test("a slow hook is reported, and awaited by the next sync", needsHelm(), async (t) => {
  const { push, pauseAt, resume, kube, history, listRuns } = await startRelease(t, {
    web: deployment(),
    migration,
  });
  const { clock } = kube.deps;
  const { sleep } = clock;
  const expireInHook: typeof sleep = (ms, options) =>
    ms === upgradeTimeoutMinutes * 60_000 ? pauseAt("migrate") : sleep(ms, options);
  Object.assign(clock, { sleep: expireInHook });
  t.match(await failureOf(push()), /^timed_out: .* keeps waiting/);
  t.strictSame(history(), ["shop 1 failed"]);
  Object.assign(clock, { sleep });
  resume();
  await push();
  t.strictSame([history(), listRuns()], [["shop 1 deployed"], ["migrate"]]);
});

t.test("a release that is too large is refused with a remedy", needsHelm(), async (t) => {
  const { push } = await startRelease(t, { a: configMap("a") });
  t.match(await failureOf(push({ "app/photo": randomBytes(2 ** 20) })), /^too_large: .*helmignore/);
  t.strictSame(await push({ "app/.helmignore": "photo" }), ["create ConfigMap/a"]);
});

t.test("a requested sync recreates no Job that is only for installs", needsHelm(), async (t) => {
  const { push, kube, shop } = await startRelease(t, {
    seed: onlyOnInstall(job("seed")),
    report: job("report"),
  });
  await push();
  for (const name of ["seed", "report"]) await kube.delete("Job", name, "shop");
  t.strictSame(await push({}, { corrects: "all" }), ["create Job/report"]);
  t.strictSame(shop.drift, []);
});
