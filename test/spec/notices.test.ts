import t from "tap";
import { valid, webFile } from "./parse.ts";

function noticesOf(lines: string, others = ""): readonly string[] {
  const { notices } = valid(`${webFile(lines)}${others}`);
  return notices.map((notice) => notice.replace(/^c\.yaml:/, ""));
}

t.test("Whoever relies on the name of another service is told that it leads nowhere", async (t) => {
  const others =
    "  db: {image: 'db:1', hostname: main-db}\n  cache.1: {image: 'cache:1', networks: {default: {aliases: [redis]}}}\n";
  const named = (lines: string) => {
    const notices = noticesOf(lines, others).filter((each) => !each.includes("`networks` has"));
    t.ok(notices.length <= 1, "one line for a service");
    const [, place, list] =
      /^(\S+): containers do not find other services by name yet, but (.*); put/.exec(
        notices[0] ?? "",
      ) ?? [];
    return list === undefined ? "" : `${place} ${list}`;
  };
  const cases: readonly (readonly [lines: string, expected: string])[] = [
    ["environment: {DB_HOST: db}", "4:19 `DB_HOST` names `db`"],
    ["environment: [PGHOST=main-db]", "4:19 `PGHOST` names `main-db`"],
    ["environment: {A: 'postgres://db:secret@db:5432/db'}", "4:19 `A` names `db`"],
    ["environment: {A: 'http://redis/'}", "4:19 `A` names `redis`"],
    [
      "environment: {A: 'root:1234@tcp(db:3306)/x', B: 'cache.1:6379'}",
      "4:19 `A` names `db`, `B` names `cache.1`",
    ],
    ["environment: {SEED_HOSTS: 'db,redis'}", "4:19 `SEED_HOSTS` names `db` and `redis`"],
    ["environment: {A: 'Server=db;Database=x'}", "4:19 `A` names `db`"],
    ["command: wait-for-it db:5432 -- run", "4:14 `command` names `db`"],
    ["command: [psql, -h, db]", "4:14 `command` names `db`"],
    ["command: ['sh', '-c', 'until nc -z db 5432; do sleep 1; done']", "4:14 `command` names `db`"],
    ["entrypoint: [redis-server, --replicaof, redis, '6379']", "4:17 `entrypoint` names `redis`"],
    ["healthcheck: {test: 'curl http://db:80/'}", "4:18 `healthcheck` names `db`"],
    ["environment: {A: 'tasks.db:5432'}", "4:19 `A` names `tasks.db`"],
    ["environment: {PEERS: tasks.web}", "4:19 `PEERS` names `tasks.web`"],
    // The same words, and no host.
    ["environment: {DB_USER: db, DB_CONNECTION: db, MODE: web, IMAGE: 'db:16'}", ""],
    ["environment: {A: 'postgres://db:secret@10.0.0.5/db'}", ""],
    ["environment: {SELF_URL: 'http://web:80/'}", ""],
    ["command: [run, db]", ""],
    ["environment: {DB_HOST: db}\nextra_hosts: ['db=10.0.0.5']", ""],
  ];
  for (const [lines, expected] of cases) t.equal(named(lines), expected, lines);
  t.notMatch(noticesOf("environment: {A: 'postgres://u:secret@db'}", others).join(), /secret/);
});

t.test("Containers of one pod are told to write localhost", async (t) => {
  const others = "  db: {image: 'db:1', network_mode: 'service:web'}\n";
  t.strictSame(noticesOf("environment: {DB_HOST: db}", others), [
    "4:19: containers do not find other services by name yet, but `DB_HOST` names `db`; these are in one pod: write `localhost`",
  ]);
});

t.test("Many variables are not all listed", async (t) => {
  const lines = Array.from({ length: 9 }, (_, n) => `  HOST_${n}: db`).join("\n");
  const [notice] = noticesOf(`environment:\n${lines}`, "  db: {image: 'db:1'}\n");
  t.match(notice, /`HOST_4` names `db`, 4 more do so; put/);
});

t.test("Templates of Swarm are named, because nobody fills them in", async (t) => {
  const lines =
    "environment: {A: '{{.Node.Hostname}}', B: 'x-{{ .Task.Slot }}', C: '{{.Values.x}}'}";
  t.strictSame(noticesOf(lines), [
    "4:19: `A` holds a template of Swarm, which is not filled in: the container gets it as it stands",
    "4:44: `B` holds a template of Swarm, which is not filled in: the container gets it as it stands",
  ]);
  const readFile = () => 'A={{index .Service.Labels "a"}}';
  t.match(valid(webFile("env_file: a.env"), { readFile }).notices[0], /4:15: `A` holds a template/);
});

t.test(
  "Labels by which other proxies route lead nowhere, which is said once a service",
  async (t) => {
    const rule = "traefik.http.routers.web.rule: 'Host(`a.example`)'";
    const hint = '; write `x-ingress: ["HOST:PORT"]` to have it answer on every machine';
    const what = "Skein routes nothing to `web` by its label `traefik.http.routers.web.rule`";
    t.strictSame(noticesOf(`deploy: {labels: {traefik.enable: true, ${rule}}}`), [
      `4:13: ${what}${hint}`,
    ]);
    t.strictSame(noticesOf(`labels: {${rule}}`), [`4:13: ${what}${hint}`]);
    t.equal(noticesOf("labels: {caddy: a.example}").length, 1);
    t.strictSame(noticesOf(`labels: {${rule}}\nx-ingress: ['a.example:80']`), []);
    t.strictSame(noticesOf("labels: {traefik.enable: false}"), []);
  },
);

t.test("Power over the machine is told of in one line", async (t) => {
  const cases: readonly (readonly [lines: string, expected: string])[] = [
    ["privileged: true", "`privileged`"],
    ["cap_add: [NET_ADMIN, ALL]", "`cap_add: ALL`"],
    ["cap_add: [CAP_SYS_ADMIN]", "`cap_add: SYS_ADMIN`"],
    ["pid: host", "`pid: host`"],
    ["devices: [/dev/sda, /dev/ttyUSB0]", "the device `/dev/sda`"],
    ["device_cgroup_rules: ['a *:* rwm']", "the devices `a *:* rwm`"],
    ["volumes: ['/var/run/docker.sock:/d.sock:ro']", "`/var/run/docker.sock`"],
    ["volumes: ['/:/host']", "`/`"],
    ["volumes: ['/:/host:ro']", "`/` (to read)"],
    ["volumes: ['/etc/:/host']", "`/etc/`"],
    ["volumes: ['/var/lib/skein/raft:/a']", "`/var/lib/skein/raft`"],
    ["volumes: ['/home/a/.local/share/skein:/a:ro']", "`/home/a/.local/share/skein` (to read)"],
    ["volumes: ['/srv/skein.sock:/a']", "`/srv/skein.sock`"],
    ["volumes: ['/srv/../etc:/a']", "`/srv/../etc`"],
    ["volumes: ['/home/a/.ssh:/a:ro']", "`/home/a/.ssh` (to read)"],
    ["volumes: ['/run/containerd:/a']", "`/run/containerd`"],
    ["volumes: ['/var/lib/docker/containers:/a:ro']", "`/var/lib/docker/containers` (to read)"],
    ["volumes: ['/root/.docker/config.json:/a:ro']", "`/root/.docker/config.json` (to read)"],
    ["volumes: ['/usr/local/bin:/a']", "`/usr/local/bin`"],
    ["volumes: ['/etc/cron.d:/a']", "`/etc/cron.d`"],
    ["privileged: true\npid: host\nvolumes: ['/:/h']", "`privileged`, `pid: host`, and `/`"],
  ];
  for (const [lines, expected] of cases) {
    const notices = noticesOf(lines);
    t.equal(notices.length, 1, lines);
    t.equal(/has power over its machine: (.*); give that/.exec(notices[0] ?? "")?.[1], expected);
  }
  const harmless =
    "cap_add: [NET_ADMIN]\ndevices: [/dev/ttyUSB0]\nvolumes: ['/srv:/a', '/proc:/b:ro', '/etc/localtime:/c:ro', '/etc/passwd:/d:ro']";
  t.strictSame(noticesOf(harmless), []);
});

t.test("What looks like a space and is none is named", async (t) => {
  const { problemsOf } = await import("./parse.ts");
  const space = "\u00a0";
  const hint = "; type a space in its place";
  t.strictSame(problemsOf(`services:\n  web:\n    image:${space}a:1\n`), [
    `c.yaml:3:5: after the colon of \`image\` stands a no-break space (U+00A0), which is no space to YAML${hint}`,
  ]);
  t.strictSame(problemsOf(`name:${space}shop\nservices: {web: {image: 'a:1'}}`), [
    `c.yaml:1:1: after the colon of \`name\` stands a no-break space (U+00A0), which is no space to YAML${hint}`,
  ]);
  t.strictSame(problemsOf("```yaml\nservices: {web: {image: 'a:1'}}\n```"), [
    "c.yaml:1:1: a line of Markdown is not YAML; remove the line, and the one behind the text",
  ]);
  const meant = `command: a${space}b\nlabels: {a: '${space}'}\nenvironment:\n  A: |\n    ${space}b`;
  t.strictSame(noticesOf(meant), []);
});
