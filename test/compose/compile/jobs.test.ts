import t from "tap";
import { formatProblem } from "../../../src/compose/load/diagnostics.ts";
import { parseManifest } from "../../../src/compose/parse-manifest.ts";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import { assert } from "../../../src/lib/index.ts";

const others: Readonly<Record<string, string>> = {
  "sub/c.yaml": "jobs: {inner: {image: x, volumes: [./d:/d], triggers: {manual: true}}}",
};

function parse(...texts: readonly string[]) {
  const files = texts.map((text, at) => ({ name: `${at}.yaml`, text }));
  const readFile = (path: string) => others[path.replace("./", "")];
  return parseManifest({ files, environment: {}, projectName: "shop", readFile });
}

function compile(...texts: readonly string[]) {
  const parsed = parse(...texts);
  assert(parsed.kind === "valid", JSON.stringify(parsed));
  return parsed.manifest;
}

const job = (triggers: string) => `jobs: {a: {image: x, triggers: {${triggers}}}}`;
const utc = { timezone: "UTC" };

for (const [triggers, expected] of [
  ["manual: true", { cron: "", ...utc }],
  ["manual: true, x-suspend: true", { cron: "", ...utc, isSuspended: true }],
  ["manual: false, schedule: ['@daily']", { cron: "@daily", ...utc, refusesManualRun: true }],
  [
    "schedule: [{cron: '@daily', timezone: Europe/Paris, concurrency: queue}, '@weekly', {cron: '@hourly', missed_fires: skip}]",
    {
      ...{ cron: "@daily", timezone: "Europe/Paris", queuesRun: true },
      more: [
        { cron: "@weekly", ...utc },
        { cron: "@hourly", ...utc, skipsMissed: true },
      ],
    },
  ],
  ["schedule: ['@daily']", { cron: "@daily", ...utc }],
] as const) {
  t.test(`a job with ${triggers} is not retried, and is exported as it is`, async (t) => {
    const manifest = compile(job(triggers));
    const [spec] = manifest.services;
    t.strictSame(spec?.schedule, { overlap: "forbid", isSuspended: false, ...expected });
    t.has(spec?.mode, { kind: "replicated-job", retries: 0 });
    t.strictSame(compile(renderManifestText(manifest)).services, manifest.services);
  });
}

t.test("a job may depend on a service", async (t) => {
  const text =
    "services: {db: {image: x}}\njobs: {a: {image: x, depends_on: [db], triggers: {manual: true}}}";
  t.equal(compile(text).services[0]?.dependsOn?.[0]?.service, "db");
});

t.test("jobs are overridden, extended and included as services are", async (t) => {
  const { services } = compile(
    `include: [sub/c.yaml]\n${job("schedule: ['@daily']")}`,
    "jobs: {a: {image: y}, b: {extends: {service: inner, file: sub/c.yaml}, x-job: {deadline: 2h}}}",
  );
  t.strictSame(
    services.map(({ name, template, schedule, runDeadlineMs }) =>
      [name, template.image, schedule?.cron, template.mounts[0]?.source, runDeadlineMs].join(),
    ),
    ["a,y,@daily,,", "b,x,,./sub/d,7200000", "inner,x,,./sub/d,"],
  );
});

const manual = job("manual: true");
for (const [texts, problem] of [
  [
    [`services: {a: {image: x}}\n${manual}`],
    /0.yaml:2:8: `a` is the name of a service and of a job/,
  ],
  [["services: {a: {image: x}}", manual], /1.yaml:1:8: `a` is the name of a service and of a job/],
  [["jobs: {a: {image: x}}"], /the job `a` has no `triggers`/],
  [["jobs: [a]"], /`jobs` must be a plain map/],
  [[job("manual: false")], /never start the job/],
  [[job("schedule: ['0 3 * *']")], /1:44: `0 3 \* \*` is not a schedule/],
  [[job("schedule: [{timezone: UTC}]")], /cron/],
  [[`services: {b: {extends: a}}\n${manual}`], /the service `b` has `triggers`/],
  [[`services: {b: {image: x, depends_on: [a]}}\n${manual}`], /only its `triggers` start/],
  [["services: {a: {image: x, pre_start: [{command: x, volumes: [/a]}]}}"], /not supported/],
] as const) {
  t.test(`refused: ${texts.join(" and ")}`, async (t) => {
    const parsed = parse(...texts);
    t.match(parsed.kind === "invalid" && parsed.problems.map(formatProblem).join("\n"), problem);
  });
}
