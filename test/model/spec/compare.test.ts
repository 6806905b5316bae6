import assert from "node:assert/strict";
import t from "tap";
import { formatSpecDiff } from "../../../src/model/spec/index.ts";
import { sameValue } from "../../../src/model/state/index.ts";
import { serviceSpec, template } from "../../builders.ts";
import { parseValid, web } from "../../compose/parse.ts";

const cases: readonly {
  readonly name: string;
  readonly before: string;
  readonly after: string;
  readonly lines: readonly string[];
  readonly isSame: boolean;
}[] = [
  {
    name: "nothing",
    before: "labels: {a: 1, b: 2}\nexpose: [1, 2]\ncap_add: [NET_ADMIN, ALL]",
    after: "cap_add: [ALL, CAP_NET_ADMIN]\nexpose: [2, 1]\nlabels: [b=2, a=1]",
    lines: [],
    isSame: true,
  },
  {
    name: "replica count and service labels",
    before: "deploy: {replicas: 3, labels: {a: 1}}",
    after: "deploy: {replicas: 5, labels: {a: 2}}",
    lines: ["replicas 3 -> 5", "service label a changed"],
    isSame: true,
  },
  {
    name: "a health check and a strategy, under their Compose names",
    before: "expose: [80]",
    after: "expose: [80]\nhealthcheck: {test: 'true'}\nx-update: {strategy: canary, canary: 20%}",
    lines: [
      "health check test added",
      "health check interval added: 30s",
      "health check timeout added: 30s",
      "health check retries added: 3",
      "health check start period added: 0s",
      "health check start interval added: 5s",
      "update strategy added: canary",
      "update canary added: 20%",
    ],
    isSame: false,
  },
  {
    name: "the mode",
    before: "deploy: {replicas: 3}",
    after: "deploy: {mode: global}",
    lines: ["mode replicated -> global", "replicas removed (was 3)"],
    isSame: true,
  },
  {
    name: "a published port, a route, the update and the placement",
    before: "expose: [80, 81]\nports: ['8080:80']",
    after:
      "expose: [80, 81]\nports: ['9090:80']\nx-ingress: ['a.example.com:81']\ndeploy: {update_config: {delay: 10s}, placement: {constraints: [node.id == a]}}",
    lines: [
      "port 8080:80/tcp removed (was ingress auto)",
      "update delay 0s -> 10s",
      "port 9090:80/tcp added: ingress auto",
      "ingress a.example.com/ added: 81",
      "constraint node.id == a added",
    ],
    isSame: true,
  },
  {
    name: "container settings",
    before: "command: a\nenvironment: {A: 1, B: 2, DB_PASSWORD: x}\nmem_limit: 64m",
    after:
      "command: a b\nenvironment: {A: 2, C: 3, DB_PASSWORD: y}\nmem_limit: 128m\nvolumes: [/a:/b:ro]\ntmpfs: /run",
    lines: [
      "environment A changed",
      "environment B removed",
      "environment DB_PASSWORD changed",
      "command changed",
      "limits memory 64M -> 128M",
      "environment C added",
      "mount /b added: bind /a (read-only)",
      "mount /run added: tmpfs",
    ],
    isSame: false,
  },
  {
    name: "engine options and mount options",
    before: "tty: true\nlogging: {options: {splunk-token: a}}\ntmpfs: ['/a:size=1m']",
    after: "shm_size: 8m\nlogging: {options: {splunk-token: b}}\ntmpfs: ['/a:size=2m,mode=700']",
    lines: [
      "mount /a tmpfs size=1048576 -> tmpfs size=2097152 mode=700",
      "engine tty removed (was true)",
      "engine logging options splunk-token changed",
      "engine shm added: 8M",
    ],
    isSame: false,
  },
  {
    name: "extension keys, which need no new revision",
    before: "x-a: {b: 1}\nx-password: a",
    after: "x-a: {b: 2}\nx-password: b\nx-c: d",
    lines: ["extension x-a changed", "extension x-password changed", "extension x-c added"],
    isSame: true,
  },
  {
    name: "the order of a command's arguments",
    before: "command: [a, b]",
    after: "command: [b, a]",
    lines: ["command changed"],
    isSame: false,
  },
];

t.test("the spec diff lists changes to", async (t) => {
  for (const { name, before, after, lines, isSame } of cases) {
    t.test(name, async (t) => {
      const [left, right] = [web(before), web(after)];
      t.strictSame(formatSpecDiff(left, right), lines);
      t.equal(sameValue(left.template, right.template), isSame);
    });
  }

  t.test("the image", async (t) => {
    const before = web("user: a");
    const after = { ...before, template: { ...before.template, image: "web:2" } };
    t.strictSame(formatSpecDiff(before, after), ["image web:1 -> web:2"]);
    t.notOk(sameValue(before.template, after.template));
  });

  t.test("long values show where they differ", async (t) => {
    const change = (left: string, right: string) => {
      const [before, after] = [left, right].map((text) => web(`environment: [${text}]`));
      assert(before && after);
      return formatSpecDiff(before, after, { hasValues: true });
    };
    const long = "abcdefghij".repeat(10);
    const around = "…abcdefghijabcdefghij";
    const cases = [
      [`${long}1`, `${long}2`, `${around}1 -> ${around}2`],
      [long, `${long}2`, `${around} -> ${around}2`],
      [`${long}1${long}`, long, `${around}1${long.slice(0, 37)}… -> ${around}`],
      [`1${long}`, `2${long}`, `1${long.slice(0, 58)}… -> 2${long.slice(0, 58)}…`],
      [`1${long}`, "2", `1${long.slice(0, 58)}… -> 2`],
    ] as const;
    for (const [left, right, line] of cases) {
      t.strictSame(change(`A=${left}`, `A=${right}`), [`environment A ${line}`]);
    }
    t.strictSame(change("'A=a b'", "'A=a  b'"), ['environment A "a b" -> "a  b"']);
  });

  t.test("an absent field and an undefined one are the same", async (t) => {
    const { template } = web("init: true");
    t.ok(sameValue(template, { ...template, user: undefined }));
  });
});

t.test("the spec diff hides possibly secret values, whatever their keys", async (t) => {
  const lines = (word: string) =>
    [
      `environment: {DATABASE_URL: "a://b:${word}@c", MYSQL_PWD: ${word}, A: ${word}}`,
      `command: [redis-server, --requirepass, ${word}]`,
      `entrypoint: [run, ${word}]`,
      `labels: {traefik.auth: ${word}}`,
      `healthcheck: {test: [CMD, check, ${word}]}`,
      `logging: {options: {splunk-token: ${word}}}`,
      `storage_opt: {key: ${word}}`,
      `deploy: {labels: {a: ${word}}}`,
      `x-own: {a: ${word}}`,
    ].join("\n");
  const [before, after, without] = [web(lines("hunter1")), web(lines("hunter2")), web("user: a")];
  const differences = [
    ...formatSpecDiff(before, after),
    ...formatSpecDiff(without, after),
    ...formatSpecDiff(before, without),
  ];
  t.notMatch(differences.join("\n"), /hunter/);
  for (const field of [
    "environment DATABASE_URL",
    "command",
    "label traefik.auth",
    "service label a",
  ]) {
    t.ok(differences.includes(`${field} changed`), field);
    t.ok(differences.includes(`${field} added`), field);
    t.ok(differences.includes(`${field} removed`), field);
  }
  const withValues = formatSpecDiff(before, after, { hasValues: true });
  t.ok(withValues.includes("environment MYSQL_PWD hunter1 -> hunter2"));
  t.equal(withValues.filter((line) => line.includes("hunter2")).length, withValues.length);
});

t.test("the spec diff compares each container of a pod and hides its secrets", async (t) => {
  const pod = (image: string, password: string) =>
    parseValid(`
services:
  web: {image: "web:1", depends_on: [db]}
  tool: {image: "${image}", network_mode: "service:web", environment: {PASSWORD: "${password}"}}
  db: {image: "db:1"}`).services.find(({ name }) => name === "web");
  const [before, after] = [pod("tool:1", "a"), pod("tool:2", "b")];
  assert(before && after);
  t.strictSame(formatSpecDiff(before, after), [
    "container tool image tool:1 -> tool:2",
    "container tool environment PASSWORD changed",
  ]);
});

t.test("the spec diff shortens image digests unless that hides the difference", async (t) => {
  const specWithDigest = (digits: string) =>
    serviceSpec({ template: template({ image: `web:1@content:${digits.padStart(64, "a")}` }) });
  t.strictSame(formatSpecDiff(specWithDigest(""), specWithDigest("b".repeat(64))), [
    "image web:1@content:aaaaaaaaaaaa -> web:1@content:bbbbbbbbbbbb",
  ]);
  t.match(formatSpecDiff(specWithDigest("1"), specWithDigest("2"))[0], /a1 -> .*a2$/);
});

t.test("a service that no longer awaits its removal has that cancelled", async (t) => {
  const changes = formatSpecDiff(serviceSpec({ awaitsRemoval: true }), serviceSpec());
  t.strictSame(changes, ["removal pending -> cancelled"]);
});
