import t from "tap";
import { parseValid, webFile } from "./parse.ts";

function collectNotices(lines: string): readonly string[] {
  const { notices } = parseValid(webFile(lines));
  return notices.map((notice) => notice.replace(/^c\.yaml:/, ""));
}

t.test("Routing labels for other proxies produce one notice per service", async (t) => {
  const rule = "traefik.http.routers.web.rule: 'Host(`a.example`)'";
  const hint = '; write `x-ingress: ["a.example:PORT"]`, or see `skein convert`';
  const message =
    "Skein does not route to `web` by its label `traefik.http.routers.web.rule` without the top-level line `x-ingress-from: traefik`";
  t.strictSame(collectNotices(`deploy: {labels: {traefik.enable: true, ${rule}}}`), [
    `4:13: ${message}${hint}`,
  ]);
  t.strictSame(collectNotices(`labels: {${rule}}`), [`4:13: ${message}${hint}`]);
  t.equal(collectNotices("labels: {caddy: a.example}").length, 1);
  t.strictSame(collectNotices(`labels: {${rule}}\nx-ingress: ['a.example:80']`), []);
  t.strictSame(collectNotices("labels: {traefik.enable: false}"), []);
});

t.test("Privileged host access is reported in one notice", async (t) => {
  const cases: readonly (readonly [lines: string, expected: string])[] = [
    ["privileged: true", "`privileged`"],
    ["cap_add: [NET_ADMIN, ALL]", "`cap_add: ALL`"],
    ["cap_add: [CAP_SYS_ADMIN]", "`cap_add: SYS_ADMIN`"],
    ["pid: host", "`pid: host`"],
    ["devices: [/dev/sda, /dev/ttyUSB0]", "the device `/dev/sda`"],
    ["device_cgroup_rules: ['a *:* rwm']", "the devices `a *:* rwm`"],
    ["volumes: ['/var/run/docker.sock:/d.sock:ro']", "`/var/run/docker.sock`"],
    ["volumes: ['/:/host']", "`/`"],
    ["volumes: ['/:/host:ro']", "`/` (read-only)"],
    ["volumes: ['/etc/:/host']", "`/etc/`"],
    ["volumes: ['/var/lib/skein/raft:/a']", "`/var/lib/skein/raft`"],
    ["volumes: ['/home/a/.local/share/skein:/a:ro']", "`/home/a/.local/share/skein` (read-only)"],
    ["volumes: ['/srv/skein.sock:/a']", "`/srv/skein.sock`"],
    ["volumes: ['/srv/../etc:/a']", "`/srv/../etc`"],
    ["volumes: ['/home/a/.ssh:/a:ro']", "`/home/a/.ssh` (read-only)"],
    ["volumes: ['/run/containerd:/a']", "`/run/containerd`"],
    ["volumes: ['/var/lib/docker/containers:/a:ro']", "`/var/lib/docker/containers` (read-only)"],
    ["volumes: ['/root/.docker/config.json:/a:ro']", "`/root/.docker/config.json` (read-only)"],
    ["volumes: ['/usr/local/bin:/a']", "`/usr/local/bin`"],
    ["volumes: ['/etc/cron.d:/a']", "`/etc/cron.d`"],
    ["privileged: true\npid: host\nvolumes: ['/:/h']", "`privileged`, `pid: host`, and `/`"],
  ];
  for (const [lines, expected] of cases) {
    const notices = collectNotices(lines).filter((each) => !each.includes("sees only"));
    t.equal(notices.length, 1, lines);
    t.equal(
      /has privileged access to its host: (.*); grant this/.exec(notices[0] ?? "")?.[1],
      expected,
    );
  }
  const harmless =
    "cap_add: [NET_ADMIN]\ndevices: [/dev/ttyUSB0]\nvolumes: ['/srv:/a', '/proc:/b:ro', '/etc/localtime:/c:ro', '/etc/passwd:/d:ro']";
  t.strictSame(collectNotices(harmless), []);
});

t.test("A Unicode space in place of a normal one is reported by name", async (t) => {
  const { findProblems } = await import("./parse.ts");
  const space = "\u00a0";
  const hint = "; replace it with a normal space";
  t.strictSame(findProblems(`services:\n  web:\n    image:${space}a:1\n`), [
    `c.yaml:3:5: there is a no-break space (U+00A0) after the colon of \`image\`, which YAML does not treat as a space${hint}`,
  ]);
  t.strictSame(findProblems(`name:${space}shop\nservices: {web: {image: 'a:1'}}`), [
    `c.yaml:1:1: there is a no-break space (U+00A0) after the colon of \`name\`, which YAML does not treat as a space${hint}`,
  ]);
  t.strictSame(findProblems("```yaml\nservices: {web: {image: 'a:1'}}\n```"), [
    "c.yaml:1:1: a Markdown code fence is not valid YAML; remove the opening and closing fence",
  ]);
  const meant = `command: a${space}b\nlabels: {a: '${space}'}\nenvironment:\n  A: |\n    ${space}b`;
  t.strictSame(collectNotices(meant), []);
});
