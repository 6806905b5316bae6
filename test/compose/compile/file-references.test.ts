import t from "tap";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import { mapValueMounts, valueMountsOf } from "../../../src/model/spec/index.ts";
import { findProblems, parseValid, webFile } from "../parse.ts";

const declared = `name: shop
secrets:
  db: {file: ./db, labels: {team: a}}
  tls: {external: true, name: wildcard}
  odd: {environment: ODD, name: a/b}
configs:
  motd: {content: "$$5 {{.Task.Slot}}", template_driver: golang}
  blank: {content: ""}
`;
const file = (lines: string) => webFile(lines) + declared;
const compileReferences = (lines: string) => parseValid(file(lines)).services[0]?.template.values;

t.test("Configs and secrets are mounted at Compose's paths", async (t) => {
  const lines = `secrets: [db, db, {source: tls, target: a/key, uid: "7", gid: 8}, {source: db, target: /etc//db}]
configs: [motd, {source: blank, target: etc/blank}]`;
  t.strictSame(compileReferences(lines), [
    { kind: "config", name: "shop_blank", target: "/etc/blank" },
    { kind: "secret", name: "shop_db", target: "/etc/db" },
    { kind: "config", name: "shop_motd", target: "/motd" },
    { kind: "secret", name: "wildcard", target: "/run/secrets/a/key", uid: 7, gid: 8 },
    { kind: "secret", name: "shop_db", target: "/run/secrets/db" },
  ]);
  t.equal(compileReferences("secrets: []\nconfigs:"), undefined);
});

t.test("A mode is read in each of its spellings", async (t) => {
  for (const mode of ["0640", "0o640", '"0640"', '"640"', "416", "640"]) {
    t.equal(compileReferences(`secrets: [{source: db, mode: ${mode}}]`)?.[0]?.mode, 0o640, mode);
  }
  t.match(parseValid(file("secrets: [{source: db, mode: 400}]")).notices.join(), "write `0400`");
});

t.test("An invalid config or secret reference is rejected with a hint", async (t) => {
  for (const [lines, words] of [
    ["configs: [mtod]", "is not declared; did you mean `motd`"],
    ["secrets: [{target: a}]", "`secrets.source` must be"],
    ["secrets: [{source: db, mode: 0999}]", "permissions such as"],
    ["secrets: [{source: db, uid: www}]", "a whole number"],
    ["secrets: [db, {source: tls, target: db}]", "`/run/secrets/db` is already in use"],
    ["configs: [motd]\ntmpfs: /motd", "`/motd` is already in use"],
    ["secrets: [odd]", "cannot be named `a/b`"],
  ] as const) {
    t.match(findProblems(file(lines)).join(), words);
  }
});

t.test("A later file replaces the reference with the same target", async (t) => {
  const files = [
    { name: "a.yaml", text: file("secrets: [db]") },
    { name: "b.yaml", text: webFile("secrets: [{source: tls, target: /run/secrets/db}]") },
  ];
  t.strictSame(
    parseValid("", { files }).services[0]?.template.values?.map(({ name }) => name),
    ["wildcard"],
  );
});

t.test("Configs and secrets round-trip, in a pod and without their sources", async (t) => {
  const main = webFile("secrets: [db, {source: tls, mode: 0, uid: 0}]");
  const side =
    "  side: {image: a, network_mode: 'service:web', configs: [blank, {source: motd, mode: 0644}]}\n";
  const manifest = parseValid(main + side + declared);
  const again = parseValid(renderManifestText(manifest));
  t.strictSame(again.services, manifest.services);
  t.strictSame(again.configs, manifest.configs.toReversed());
  t.strictSame(again.secrets, manifest.secrets.slice(0, 2));
  const services = manifest.services.map((spec) =>
    mapValueMounts(spec, (use) => ({ ...use, version: 3 })),
  );
  t.strictSame(
    services.flatMap(({ template }) => valueMountsOf(template)).map(({ version }) => version),
    [3, 3, 3, 3],
  );
  t.strictSame(
    parseValid(renderManifestText({ namespace: "shop", services })).services,
    manifest.services,
  );
});
