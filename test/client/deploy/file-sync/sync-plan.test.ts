import { execFileSync } from "node:child_process";
import { truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import type { FileSyncView } from "../../../../src/api/contract/index.ts";
import { formatSyncPlan } from "../../../../src/client/deploy/file-sync/format-sync-plan.ts";
import {
  planSyncMounts,
  refuseMissingFiles,
  withSyncMounts,
} from "../../../../src/client/deploy/file-sync/sync-plan.ts";
import { parseManifest } from "../../../../src/compose/parse-manifest.ts";
import { renderManifestText } from "../../../../src/compose/render/render-manifest.ts";
import { maxSyncBytes } from "../../../../src/features/file-sync/listing.ts";
import { assert } from "../../../../src/lib/index.ts";
import { shortDirectory } from "../../../e2e/directory.ts";
import { type Files, writeFiles } from "../../../features/file-sync/files.ts";

function parse(text: string, others: Readonly<Record<string, object>> = {}) {
  const readFile = (path: string) => JSON.stringify(others[path]);
  const parsed = parseManifest({
    files: [{ name: "c.yaml", text }],
    environment: {},
    projectName: "p",
    readFile,
  });
  assert(parsed.kind === "valid", JSON.stringify(parsed));
  return parsed.manifest;
}

/** Each `up` sees the mounts of the previous one as deployed. */
function createProject(t: Test, files: Files) {
  const home = shortDirectory(t);
  const project = writeFiles(join(home, "project"), files);
  const known: FileSyncView = { mounts: [], volumes: [] };
  function up(mounts: Readonly<Record<string, readonly string[]>>) {
    const services = Object.entries(mounts).map(([name, volumes]) => [
      name,
      { image: "x", volumes },
    ]);
    const manifest = parse(JSON.stringify({ services: Object.fromEntries(services) }));
    const syncMounts = planSyncMounts(manifest, { project, home }, known);
    refuseMissingFiles(syncMounts, known);
    const printed = formatSyncPlan(syncMounts, [], known);
    known.mounts = syncMounts.map(({ spec, mount }) => ({ service: spec.name, mount }));
    const lines = known.mounts.map(({ service, mount: { target, source = "", delivery } }) =>
      [
        service + target,
        source.replace(/-\w{8}$/, ""),
        delivery?.within,
        delivery?.isRoaming && "roams",
      ]
        .filter(Boolean)
        .join(" "),
    );
    const specs = manifest.services.map((spec) => withSyncMounts(spec, syncMounts));
    const load = syncMounts[0]?.bundle;
    return { manifest, specs, lines, printed, load, paths: load?.entries.map(({ path }) => path) };
  }
  return { project, up };
}

t.test(
  "a path that may be configuration can move between nodes, and one that is data cannot",
  async (t) => {
    const { up } = createProject(t, {
      "a.conf": "x",
      "html/i": "x",
      "acme.json": "",
      "app.db": "x",
      "logs/.gitignore": "*",
      "../x": "x",
    });
    const sources = ["./a.conf", "./html/", "./acme.json", "./app.db", "./logs", "./data", "~/x"];
    t.strictSame(up({ a: sources.map((source, i) => `${source}:/${i}`) }).lines, [
      "a/0 p_a-conf a.conf roams",
      "a/1 p_html roams",
      "a/2 p_acme-json acme.json",
      "a/3 p_app-db app.db",
      "a/4 p_logs",
      "a/5 p_data",
      "a/6 p_x x roams",
    ]);
  },
);

t.test("a missing read-only path gets a warning", async (t) => {
  const { printed } = createProject(t, { "html/i": "x" }).up({
    a: ["./html:/0:ro", "./htlm:/1:ro", "./data:/2"],
  });
  t.strictSame(printed.map((line) => line.replace(/ \(.*/, "")).sort(), [
    "files: ./data",
    "files: ./html",
    "warning: ./htlm",
  ]);
});

t.test("mounts inside or around a writable directory share its volume", async (t) => {
  const { up } = createProject(t, { "www/css/a": "x", "www2/a": "x" });
  const { lines, paths, specs, manifest } = up({
    a: [".:/all:ro"],
    b: ["./www:/www"],
    c: ["./www/css:/css:ro", "./www2:/two:ro"],
  });
  t.strictSame(lines, [
    "a/all .",
    "a/all/www p_www",
    "b/www p_www",
    "c/css p_www css",
    "c/two ./www2",
  ]);
  t.strictSame(paths, ["", "www", "www2", "www2/a"]);
  t.strictSame(parse(renderManifestText({ ...manifest, services: specs })), manifest, "exported");
});

t.test("data stays in its volume when mounts around it come and go", async (t) => {
  const { up } = createProject(t, {});
  const db = ["./data/db:/db"];
  up({ db });
  t.strictSame(up({ all: ["./data:/d"], db }).lines, [
    "all/d p_data",
    "all/d/db p_data-db",
    "db/db p_data-db",
  ]);
  t.strictSame(up({ db, mail: ["./data/mail:/m"] }).lines, [
    "db/db p_data-db",
    "mail/m p_data mail",
  ]);
});

t.test("hidden paths, .git and pipes are not uploaded", async (t) => {
  const { up, project } = createProject(t, {
    "node_modules/a/b": "x",
    ".git/index": "x",
    main: "x",
  });
  execFileSync("mkfifo", [join(project, "pipe")]);
  const a = [".:/app", "/app/node_modules", "/app/var/cache"];
  t.strictSame(up({ a }).paths, ["", "main", "node_modules", "var", "var/cache"]);
  t.strictSame(up({ a }).load?.skipped, [".git", "pipe"]);
  t.ok(
    up({ a, b: [".:/app"] }).paths?.includes("node_modules/a/b"),
    "unless another container sees them",
  );
  t.throws(() => up({ a: ["./pipe:/p"] }), /Cannot sync \.\/pipe of a: .*absolute path/);
});

t.test("a checkout that lacks a writable path changes nothing", async (t) => {
  const { up, project } = createProject(t, { "data/a": "x", "acme.json": "{}" });
  const a = ["./data:/d", "./data/a:/in-data:ro", "./acme.json:/a", "./never-there:/n:ro"];
  const { specs } = up({ a });
  writeFiles(project, { data: null, "acme.json": null });
  t.strictSame(up({ a }).specs, specs);
});

for (const [path, content] of [
  ["conf/guest", "x"],
  ["conf", "x"],
  ["conf", ""],
] as const) {
  t.test(`a checkout that lacks the read-only ${path} ("${content}") is refused`, async (t) => {
    const { up, project } = createProject(t, { [path]: content });
    const a = ["./conf:/c:ro"];
    up({ a });
    writeFiles(project, { conf: null });
    t.throws(() => up({ a }), /Cannot deploy a: \.\/conf is not in this checkout/);
    t.throws(() => up({ renamed: a }), /Cannot deploy renamed/);
    writeFiles(project, { "conf/.gitkeep": "" });
    t.strictSame(up({ a }).paths, ["", ".gitkeep"], "the remedy deploys it empty");
  });
}

t.test(
  "many files are packed into few blobs, and a change replaces one pack and the listing",
  async (t) => {
    const small = Array.from({ length: 300 }, (_, i) => [`f${i}`, `${i}`.repeat(200)]);
    const { up, project } = createProject(t, {
      ...Object.fromEntries(small),
      large: "x".repeat(2 ** 20),
    });
    const digests = () => new Set(up({ a: [".:/a:ro"] }).load?.blobs.map(({ digest }) => digest));
    const before = digests();
    t.equal(before.size, 18);
    writeFiles(project, { f7: "changed" });
    t.equal(digests().difference(before).size, 2);
  },
);

t.test("a path that cannot be synced is rejected with its name and a remedy", async (t) => {
  const { up, project } = createProject(t, { "big/dump": "", "odd/a": "" });
  truncateSync(join(project, "big/dump"), maxSyncBytes + 1);
  t.throws(() => up({ a: ["./big:/a"] }), /limit of 100 MiB.*big\/dump.*skein volume import/s);
  writeFileSync(Buffer.from(`${project}/odd/caf\xe9`, "latin1"), "");
  t.throws(() => up({ a: ["./odd:/a"] }), /odd\/caf. is not UTF-8; rename it/);
});

t.test("paths in included and extended files are relative to those files", async (t) => {
  const volumes = [
    "./a:/1",
    "../../b/:/2:ro",
    "~/c:/3",
    "/d:/4",
    { type: "bind", source: "e", target: "/5" },
    "..:/6",
  ];
  const { services } = parse(
    "{include: [sub/c.yaml], services: {b: {extends: {file: sub/c.yaml, service: a}}}}",
    { "sub/c.yaml": { services: { a: { image: "x", volumes } } } },
  );
  const sources = ["./sub/a", "../b", "~/c", "/d", "./sub/e", "."];
  t.strictSame(
    services.map(({ template }) => template.mounts.map(({ source }) => source)),
    [sources, sources],
  );
});

t.test("a writable folder with only placeholders keeps the files of the last sync", async (t) => {
  const { project, up } = createProject(t, { "uploads/.gitignore": "*" });
  const mounts = { a: ["./uploads:/uploads"] };
  up(mounts);
  t.ok(up(mounts).load, "one that never had more is still synced, for its owner and mode");
  writeFiles(project, { "uploads/1.jpg": "photo" });
  const { specs } = up(mounts);
  writeFiles(project, { "uploads/1.jpg": null });
  t.strictSame(up(mounts).specs, specs);
});
