import t from "tap";
import { withSecretsHidden } from "../../../src/api/views/hide-secrets.ts";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import { formatSpecDiff, redactDriverOptions } from "../../../src/model/spec/index.ts";
import { matchWhole } from "../../match-whole.ts";
import { findProblems, parseValid, webFile } from "../parse.ts";

const file = (volume: string, mounts = "'data:/data'") =>
  `${webFile(`volumes: [${mounts}]`)}volumes: {data: ${volume}}\n`;

function compile(...parts: Parameters<typeof file>) {
  const [service] = parseValid(file(...parts)).services;
  if (service === undefined) throw new Error("The service is missing.");
  return service;
}

t.test("all volume and mount options round-trip through export", async (t) => {
  const manifest = parseValid(`
services:
  web:
    image: web:1
    tmpfs: /run:exec,uid=70,size=10%
    volumes:
      - {type: volume, source: far, target: /a, volume: {subpath: ./b/, labels: {c: d}}}
      - {type: image, source: "tools:1", target: /b, image: {subpath: bin}}
      - {type: bind, source: /c, target: /c, bind: {create_host_path: true, recursive: disabled}}
      - far:/d
  side:
    image: side:1
    network_mode: service:web
    volumes: ["theirs:/a", {type: bind, source: /b, target: /b, bind: {create_host_path: false}}]
volumes:
  far: {driver: rclone, driver_opts: {remote: a$$b, port: 22}, labels: [a=b], x-shared: true}
  theirs: {external: true, x-export: {cron: "@daily", keep: 2, directory: /b, stop: true}}
`);
  matchWhole(t, manifest.services, [
    { requiredPaths: ["/b"], volumes: { theirs: { export: { keep: 2 } } } },
  ]);
  t.match(manifest.services[0]?.template.mounts[0], {
    subpath: "b",
    volumeLabels: { a: "b", c: "d" },
  });
  t.strictSame(parseValid(renderManifestText(manifest)).services, manifest.services);
});

t.test("`external` and exports restart nothing", async (t) => {
  const exported = compile("{external: true, x-export: '@daily'}");
  t.strictSame(exported.template, compile("{name: data, driver: local}").template);
});

t.test("a volume that binds a directory is treated as a bind mount", async (t) => {
  const bound = (device: string) => `{driver_opts: {type: none, o: bind, device: ${device}}}`;
  t.strictSame(compile(bound("./files")), compile("{}", "'./files:/data'"));
  matchWhole(t, parseValid(file(bound("/etc"))).notices, [
    /has privileged access to its host: `\/etc`/,
  ]);
});

t.test("invalid volume and mount options are rejected", async (t) => {
  for (const [text, problem] of [
    [file("{driver_opts: {type: nfs}}"), "needs both `type` and `device`"],
    [file("{driver_opts: {type: nfs, device: ':/a', addr: b}}"), "has no option `addr`"],
    [file("{x-export: {cron: '@daily', directory: here}}"), "an absolute path"],
    [
      file("{}", "{type: volume, source: data, target: /a, volume: {subpath: ../b}}"),
      "without `..`",
    ],
    [file("{}", "{type: image, target: /a}"), "has no `source`"],
    [file("{}", "'data:/a:readonly'"), "unknown mount option `readonly`"],
    [webFile("tmpfs: /a:owner=1"), "has no option `owner=1`"],
  ] as const) {
    matchWhole(t, findProblems(text), [problem]);
  }
});

t.test("mount mistakes that Compose ignores get a notice", async (t) => {
  t.strictSame(compile("{}", "/a:/a:roz"), compile("{}", "/a:/a:ro"));
  const { notices, services } = parseValid(file("{}", "'/a:/a:rwz', '/b:/a/'"));
  matchWhole(t, notices, ["unknown mount option `rwz`", "replaces the mount at `/a`"]);
  t.strictSame(
    services[0]?.template.mounts.map(({ source }) => source),
    ["/b"],
  );
});

t.test("a password in driver options is hidden in views and plans", async (t) => {
  for (const options of [
    { o: "username=u,password=sesame,,; sesame,vers=3" },
    { o: "user=u%sesame" },
    { o: "allow_other,secret_access_key=sesame,ssh_password=sesame" },
    { device: "//u:sesame/sesame@files.test/share" },
    { "sftp-pass": "sesame" },
    { url: "https://u:sesame@files.test/" },
  ]) {
    const service = compile(JSON.stringify({ driver: "far", driver_opts: options }));
    const plan = formatSpecDiff(compile("{driver: far}"), service, { hasValues: true });
    t.equal(plan.length, 1);
    t.notMatch(
      JSON.stringify([redactDriverOptions(options), withSecretsHidden(service), plan]),
      "sesame",
    );
  }
});

t.test("the SELinux notice applies only to host paths", async (t) => {
  const long = (source: string) =>
    `{type: bind, source: ${source}, target: /a, bind: {selinux: z}}`;
  const notices = (mount: string) =>
    parseValid(file("{}", mount), { environment: { PWD: "/here" } }).notices;
  for (const mount of ["./a:/a:z", long("./a")]) t.strictSame(notices(mount), []);
  for (const mount of ["/a:/a:z", long("/a")]) matchWhole(t, notices(mount), [/`chcon`$/]);
  matchWhole(t, notices("$PWD/a:/a:z"), [/unless it is synced$/]);
});

t.test("a writable host directory makes updates stop-first unless overridden", async (t) => {
  for (const [lines, order] of [
    ["volumes: [/srv/db:/data]", "stop-first"],
    ["volumes: [/srv/db:/data:ro]", "start-first"],
    ["volumes: [/etc/localtime:/a, //var/run/docker.sock:/b, /dev/dri:/c]", "start-first"],
    ["volumes: [/srv/db:/data]\ndeploy: {update_config: {order: start-first}}", "start-first"],
    ["volumes: [/srv/db:/data]\nx-update: {strategy: blue-green}", "start-first"],
  ] as const) {
    const manifest = parseValid(webFile(lines));
    t.equal(manifest.services[0]?.update.order, order, lines);
    t.strictSame(parseValid(renderManifestText(manifest)).services, manifest.services);
  }
});

t.test("a decimal tmpfs mode is either recognised or gets a notice", async (t) => {
  const read = (mode: string) =>
    parseValid(webFile(`volumes: [{type: tmpfs, target: /t, tmpfs: {mode: ${mode}}}]`));
  t.equal(read("493").services[0]?.template.mounts[0]?.mode, 0o755);
  matchWhole(t, read("1023").notices, [/`mode: 1023` is read as octal.*write `01777`/]);
  for (const mode of ["1777", "755", "0511", "500"]) t.strictSame(read(mode).notices, []);
});

t.test("`x-shared` marks a bind mount of an absolute path, and is exported", async (t) => {
  const shared = (mount: string) => file("{}", `{${mount}, target: /a, x-shared: true}`);
  const manifest = parseValid(shared("type: bind, source: /mnt/nfs"));
  t.equal(manifest.services[0]?.template.mounts[0]?.isShared, true);
  t.strictSame(parseValid(renderManifestText(manifest)).services, manifest.services);
  matchWhole(t, findProblems(shared("type: bind, source: ./a")), [/`.\/a` is relative/]);
  matchWhole(t, findProblems(shared("type: volume, source: data")), [/top-level `volumes`/]);
});
