import { spawnSync } from "node:child_process";
import t from "tap";
import {
  ageRecipients,
  digestKeyOf,
  generateAgeKey,
  parseAgeKeys,
  toRecipient,
} from "../../../src/automation/gitops/render/io/age-key.ts";
import { matchWhole } from "../../match-whole.ts";
import type { Files } from "./git-server.ts";
import { failureOf, needs, startRendering } from "./render-harness.ts";
import { SyncedCluster } from "./sync/synced-cluster.ts";

const options = needs("bwrap", "sops", "kustomize", "helm");
const { open, render, encrypt, ageKey, directory } = await startRendering(t);
const { cluster, namespace } = ageRecipients(ageKey, "shop");
const password = "hV3qz9Lk20wwXe5";
const secret = (name: string) =>
  JSON.stringify({
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name },
    stringData: { password },
  });
const onlyData = "--encrypted-regex=^stringData$";

t.test("Kustomize gets all four formats decrypted, and the disk none", options, async (t) => {
  const binary = Buffer.from([0, 255, 254, 10]);
  await using rendered = await open({
    "app/kustomization.yaml":
      "namePrefix: x-\nresources: [../base, b.json]\nsecretGenerator: [{name: c, envs: [c.env.enc], files: [key=d]}]",
    "base/kustomization.yaml": "resources: [a.yaml]",
    "base/a.yaml": encrypt(cluster, "a.yaml", secret("a"), onlyData),
    "app/b.json": encrypt(namespace, "b.json", secret("b")),
    "app/c.env.enc": encrypt(cluster, "c.env", `password=${password}`),
    "app/d": encrypt(cluster, "d", binary),
  });
  const [a, b, c] = rendered.format === "kustomize" ? rendered.objects : [];
  for (const each of [a, b]) t.has(each?.object, { stringData: { password } });
  t.has(c?.object, { data: { password: btoa(password), key: binary.toString("base64") } });
  const search = (text: string) => spawnSync("grep", ["-r", text, directory]).status;
  t.strictSame(["namePrefix", password, ageKey].map(search), [0, 1, 1]);
});

t.test(
  "encrypted manifests that lack a separator are refused with its line",
  options,
  async (t) => {
    const first = encrypt(cluster, "a.yaml", secret("a"));
    const joined = first + encrypt(cluster, "b.yaml", secret("b"));
    t.match(
      await failureOf(render({ app: null, "app/all.yaml": joined })),
      `render_failed: app/all.yaml:${first.split("\n").length}: a second object`,
    );
  },
);

t.test("a file for one namespace is of no use to another", options, async (t) => {
  const file = encrypt(namespace, "a.yaml", secret("a"), onlyData);
  t.has((await render({ app: null, "app/a.yaml": file })).objects[0]?.object, {
    stringData: { password },
  });
  const blog = { namespace: "blog" };
  t.match(
    await failureOf(render({}, blog)),
    "encrypted neither for this cluster nor for namespace blog",
  );
  t.match(
    await failureOf(render({ "app/a.yaml": file.replace(`${namespace}`, cluster) }, blog)),
    "cannot decrypt",
  );
  t.match(
    await failureOf(render({ "app/a.yaml": file.replace("name: a", "name: b") })),
    "edited without sops",
  );
  t.match(
    await failureOf(render({ "app/a.yaml": file.replace(/^sops:.*/ms, "") })),
    "still encrypted",
  );
});

t.test(
  "Compose reads encrypted variables, and its errors do not quote them",
  options,
  async (t) => {
    const file = encrypt(cluster, "a.env", `PASSWORD=${password}`);
    const compose = (keys: string) => ({
      "app/compose.yaml": `services: {web: {image: web, ${keys}}}`,
    });
    const { services, warnings } = await render({
      app: null,
      "app/a.env": file,
      ...compose("env_file: a.env"),
    });
    t.match(services[0]?.spec.template.environment, { PASSWORD: "[sealed" });
    t.notMatch(JSON.stringify(services), password);
    t.strictSame(warnings, []);
    const message = await failureOf(render({ "app/.env": file, ...compose("restart: $PASSWORD") }));
    t.match(message, /compose.yaml:1:.*\[redacted\]/);
    t.notMatch(message, password);
  },
);

t.test("Helm reads encrypted values, and its errors do not quote them", options, async (t) => {
  const files = {
    app: null,
    "app/Chart.yaml": "{apiVersion: v2, name: app, version: 1.0.0}",
    "app/secrets.yaml": encrypt(cluster, "a.yaml", `password: ${password}`),
    "app/templates/a.yaml":
      '{{ fail (print "got " (trunc 9 .Values.password) " " (b64enc .Values.password)) }}',
  };
  t.match(await failureOf(render(files, { files: ["secrets.yaml"] })), "got [redacted] [redacted]");
});

t.test("an encrypted file may have gained a BOM and CRLF", options, async (t) => {
  const { services } = await render({
    app: null,
    "app/compose.yaml": "services: {web: {image: web:$TAG}}",
    "app/.env": `\ufeff${encrypt(cluster, "a.env", "TAG=1").replaceAll("\n", "\r\n")}`,
  });
  t.equal(services[0]?.spec.template.image, "web:1");
});

t.test("a refusal by the API does not quote a decrypted value", options, async (t) => {
  await using shop = await SyncedCluster.start();
  const text = `{apiVersion: v1, kind: Secret, metadata: {name: a, labels: {a: ${password}!}}}`;
  const file = encrypt(cluster, "a.yaml", text, "--encrypted-regex=^labels$");
  await using rendered = await open({ app: null, "app/a.yaml": file });
  t.match(await failureOf(shop.sync([], { rendered })), /^invalid: .*value: "\[redacted\]"/);
});

t.test("a sync reports the warnings of its render", options, async (t) => {
  await using shop = await SyncedCluster.start();
  await using rendered = await open({ app: null, "app/a.yaml": secret("a") });
  const warnings = ["the variable TAG is not set"];
  await shop.sync([], { rendered: { ...rendered, warnings } });
  t.strictSame(shop.warnings, warnings);
});

const sealing = { refusesPlaintext: true };

t.test("an imported key decrypts, and a damaged one is refused unquoted", options, async (t) => {
  const key = generateAgeKey();
  const files = { app: null, "app/a.yaml": encrypt(toRecipient(key), "a.yaml", secret("a")) };
  t.match(await failureOf(render(files)), "--age-key-file");
  const ageKeys = parseAgeKeys(`# created: today\r\n${key}\r\n`);
  t.has((await render({}, { ...sealing, ageKeys })).objects[0]?.object, {
    stringData: { password },
  });
  t.throws(() => parseAgeKeys(key.slice(0, -1)), {
    message: new RegExp(`^Line 1 (?!.*${key.slice(20, 30)})`),
  });
});

t.test(
  "Compose seals variables, arguments and configs, and the digest stays",
  options,
  async (t) => {
    const web = {
      image: "postgres",
      environment: { URL: "db://$USER:$PASSWORD@db", PIN: "$PIN", MODE: "plain" },
      command: ["serve", "--password=$PASSWORD"],
      configs: ["inline", "file"],
    };
    const configs = { inline: { content: "key $PASSWORD" }, file: { file: "file" } };
    const first = await render({
      app: null,
      "app/.env": encrypt(cluster, "a.env", `USER=postgres\nPIN=42\nPASSWORD=${password} # old`),
      "app/file": encrypt(cluster, "file", "another secret"),
      "app/compose.yaml": JSON.stringify({ services: { web }, configs }),
    });
    const { services, digests, warnings } = await render({}, sealing);
    t.strictSame([digests, warnings], [first.digests, []]);
    t.notMatch(JSON.stringify(services), password);
    matchWhole(t, services[0]?.spec.template, {
      environment: { URL: "[sealed", PIN: "[sealed", MODE: "plain" },
      values: [{ kind: "secret" }, { kind: "secret" }, { name: "shop_web.sealed" }],
    });
  },
);

t.test("a decrypted value that cannot be sealed is refused in every format", options, async (t) => {
  const env = encrypt(cluster, "a.env", `PASSWORD=${password}`);
  const configMap = (value: string) =>
    `{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {mode: ${value} }}`;
  const commits: Files[] = [
    { "app/.env": env, "app/compose.yaml": "services: {web: {image: web, labels: [a=$PASSWORD]}}" },
    { "app/a.yaml": encrypt(cluster, "a.yaml", configMap(password), "--encrypted-regex=^data$") },
    {
      "app/a.env": env,
      "app/kustomization.yaml": "configMapGenerator: [{name: a, envs: [a.env]}]",
    },
    {
      "app/Chart.yaml": "{apiVersion: v2, name: app, version: 1.0.0}",
      "app/values.yaml": encrypt(cluster, "a.yaml", `password: ${password}`),
      "app/templates/a.yaml": configMap("{{ b64enc .Values.password }}"),
    },
  ];
  for (const files of commits) {
    const message = await failureOf(render({ app: null, ...files }, sealing));
    t.match(message, /^render_failed: .* has a decrypted value.*--allow-plaintext/);
    t.notMatch(message, password);
  }
  await using shop = await SyncedCluster.start();
  await using rendered = await open({}, { variables: { A: "1" } });
  await shop.sync([], { rendered });
  matchWhole(t, shop.warnings, ["stored unencrypted", "--env has no effect on Helm"]);
});

t.test("a decrypted value is also refused where a template has encoded it", options, async (t) => {
  const values = encrypt(cluster, "a.yaml", "password: pass/word &1");
  for (const encode of ["urlquery", "toJson", 'printf "user:%s" | b64enc']) {
    const files = {
      app: null,
      "app/Chart.yaml": "{apiVersion: v2, name: app, version: 1.0.0}",
      "app/values.yaml": values,
      "app/templates/a.yaml": `{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {a: 'login {{ .Values.password | ${encode} }}'}}`,
    };
    t.match(await failureOf(render(files, sealing)), "has a decrypted value", encode);
  }
});

t.test("a replaced key still decrypts, with a warning and the same digests", options, async (t) => {
  const path = "rotated";
  const files = { "rotated/a.json": encrypt(namespace, "a.json", secret("a")) };
  const before = await render(files, { path });
  const keys = {
    ageKey: generateAgeKey(),
    oldAgeKeys: [ageKey],
    digestKey: digestKeyOf({ ageKey }),
  };
  const after = await render({}, { path }, keys);
  t.strictSame(after.oldKeyFiles, ["rotated/a.json"]);
  t.match(after.warnings.join(), "rotated/a.json is encrypted to a replaced age key");
  t.strictSame(after.digests, before.digests);
  const retired = { ...keys, oldAgeKeys: [] };
  t.match(await failureOf(render({}, { path }, retired)), "encrypted neither for this cluster");
  const recipient = ageRecipients(keys.ageKey, "shop").namespace;
  const renewed = await render(
    { "rotated/a.json": encrypt(recipient, "a.json", secret("a")) },
    { path },
    keys,
  );
  t.strictSame(renewed.oldKeyFiles, []);
  t.strictSame(renewed.digests, before.digests);
});
