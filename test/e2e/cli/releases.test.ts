// `skein up` follows its release, on a real daemon with an in-memory engine.

import t, { type Test } from "tap";
import { runIsolated, whyNoTestbed } from "../../printed/isolated.ts";
import type { Step } from "../../printed/steps-in-memory.ts";
import type { Outcome } from "../../printed/testbed.ts";
import { matchesOutput } from "../../printed/transcripts/match.ts";

type Expectation = Omit<Step, "project"> & {
  readonly status?: number;
  /** In the notation of the docs' transcripts. */
  readonly shows?: string;
  readonly lacks?: RegExp;
};

const deploy = { update_config: { monitor: "200ms" } };
const server = (image: string, rest = {}) => ({ image, deploy, ...rest });
const migration = (image: string, command: string) => ({ image, command, restart: "no" });
const after = (name: string, condition: string) => ({ depends_on: { [name]: { condition } } });
const afterMigration = after("migrate", "service_completed_successfully");
const migrating = (version: number, command: string) => ({
  migrate: migration(`app:${version}`, command),
  web: server(`app:${version}`, afterMigration),
  worker: server(`app:${version}`),
});
const heading = "SERVICE IMAGE REPLICAS STATE";

/** Runs `skein up`, and `action` once it has printed `text`. */
const upUntil = (text: string, action: string) =>
  `skein up 2>&1 | while read -r line; do echo "$line"; case $line in *"${text}"*) ${action};; esac; done`;
const startMigration = (job: string) =>
  `skein up --no-wait && until skein ps ${job} | grep Running; do :; done`;

const cases: Readonly<Record<string, readonly Expectation[]>> = {
  "a failed service takes the others back, and is the only cause": [
    {
      services: {
        db: server("postgres:16", { volumes: ["/var/lib/postgresql/data"] }),
        web: server("web:1"),
        worker: server("worker:1"),
        old: server("old:1"),
      },
      line: "skein up",
      shows: `…\n${heading}\ndb postgres:16 1/1 created\n…`,
    },
    {
      services: {
        db: server("postgres:17", { volumes: ["/var/lib/postgresql/data"] }),
        cache: server("cache:1"),
        worker: server("worker:2"),
        web: server("web:2", { command: "fail", depends_on: ["db", "cache", "worker"] }),
      },
      line: "skein up -d --remove-orphans --yes",
      status: 1,
      shows: `…
        ${heading}
        cache cache:1 0/0 stopped
        db postgres:17 1/1 stayed on the new version
        web web:1 1/1 failed, rolled back
        worker worker:1 1/1 rolled back
        …The update of web was rolled back: new tasks failed.…
        …no such table…
        Release 2 was rolled back because web failed.…
        cache is new, so it was stopped…
        db stays on its new image…skein rollback …/db`,
      lacks: /update of worker|warning: release|does not come back/,
    },
    { line: "skein ps old", shows: "…\n…Running…" },
    { line: "skein rollout status web", status: 1, shows: "…\nRelease 2 was rolled back…\n…" },
  ],
  "-d fails for an image that cannot start, and --no-wait returns at acceptance": [
    { services: { web: server("web:1") }, line: "skein up -d" },
    { line: "skein up", shows: `…\nno changes\n…\n${heading}\nweb web:1 1/1 unchanged` },
    { services: { web: server("missing:1") }, line: "skein up -d", status: 1 },
    { line: "skein up --no-wait", shows: "…\naccepted, but may not be running yet.…" },
  ],
  "--force-recreate is one log entry": [
    { services: { a: server("a:1"), b: server("b:1") }, line: "skein up" },
    {
      line: `skein up --force-recreate --json 2>/dev/null | node -p 'const { index, release: r } = JSON.parse(fs.readFileSync(0)); [r.index === index, r.outcome, ...r.services.map((s) => s.name + s.revision)].join(" ")'`,
      shows: "true succeeded a2 b2",
    },
  ],
  "a failed migration starts nothing, and the next deploy runs it again": [
    { services: migrating(1, "succeed"), line: "skein up" },
    {
      services: migrating(2, "fail"),
      line: "skein up",
      status: 1,
      shows: `…
        ${heading}
        migrate app:1 - failed, rolled back
        web app:1 1/1 rolled back
        worker app:1 1/1 rolled back
        …Run 2 of migrate failed…
        …
        Release 2 was rolled back because migrate failed. Fix the cause, and deploy again.`,
      lacks: /job run/,
    },
    { line: "skein up", status: 1, shows: "…\n…Run 3 of migrate failed…\n…" },
    { services: migrating(1, "succeed"), line: "skein up", shows: "…\n= …/migrate runs again\n…" },
  ],
  "a migration that fails in a first deploy can be run again": [
    {
      services: migrating(1, "fail"),
      line: "skein up",
      status: 1,
      shows:
        "…\nmigrate app:1 - failed\nweb app:1 0/1 waiting\nworker app:1 0/1 waiting\n…\n…skein job run…\n…",
    },
    { line: "skein up", status: 1, shows: "…\n…Run 2 of migrate failed…\n…" },
  ],
  "a later deploy waits for a running migration": [
    { services: migrating(1, "succeed"), line: "skein up" },
    { services: migrating(2, "await later"), line: startMigration("migrate") },
    {
      services: migrating(3, "succeed"),
      line: upUntil("migrate of an earlier deploy", "touch ../later"),
      shows: `…\n${heading}\nmigrate app:3 - completed\nweb app:3 1/1 updated\nworker app:3 1/1 updated`,
    },
    { line: "skein job runs migrate", lacks: /replaced|failed/ },
  ],
  "a deploy that removes a running migration waits for it, and says so once": [
    {
      services: { web: server("app:1", { pre_start: [{ command: "await removal" }] }) },
      line: startMigration("web-pre-start-1"),
    },
    {
      services: { web: server("app:1") },
      line: upUntil("waiting for the migration", "touch ../removal"),
      shows: `…\nwaiting for the migration …/web-pre-start-1 to end…\n…\nweb app:1 1/1 …`,
      lacks: /(?:waiting for the migration.*){2}/s,
    },
  ],
  "an unchanged up follows the active release, and learns of its successor": [
    { services: migrating(1, "succeed"), line: "skein up" },
    { services: migrating(2, "await successor"), line: "skein up --no-wait" },
    {
      line: upUntil("worker: 0/1", "sed s/app:2/app:3/g compose.yaml | skein up --no-wait -f -"),
      status: 7,
      shows: "…\nno changes\n…\n…Release 2 was superseded by release 3…",
    },
  ],
  "a release records the commit of its files": [
    {
      services: { web: server("web:1") },
      line: `git init -q && git add . && git -c user.name=a -c user.email=a@b.test commit -qm a && skein up --json | grep -c "\\"$(git rev-parse HEAD)\\""`,
    },
    {
      services: { web: server("web:2") },
      line: `skein up --json | grep -c "$(git rev-parse HEAD)-dirty"`,
    },
  ],
};

function check(t: Test, { line, status = 0, shows, lacks }: Expectation, outcome?: Outcome): void {
  const { output = "" } = outcome ?? {};
  t.equal(outcome?.status, status, `${line} exits with ${status}`, { output });
  if (shows !== undefined) t.ok(matchesOutput(output, shows), `${line} prints it`, { output });
  if (lacks !== undefined) t.notMatch(output, lacks);
}

const timeout = 300_000;
t.setTimeout(timeout);

t.test("up follows its release", { skip: whyNoTestbed(), timeout }, async (t) => {
  const steps = Object.values(cases).flatMap((expectations, position) =>
    expectations.map(({ services, line }) => ({ project: `shop${position}`, services, line })),
  );
  const outcomes = [...(await runIsolated<Outcome>("steps-in-memory.ts", steps))];
  for (const [name, expectations] of Object.entries(cases)) {
    await t.test(name, async (t) => {
      for (const each of expectations) check(t, each, outcomes.shift());
    });
  }
});
