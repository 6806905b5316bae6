import t from "tap";
import { serviceKey } from "../../../src/lib/index.ts";
import { template as taskTemplate } from "../../builders.ts";
import { KubeHarness } from "../kubernetes/harness.ts";
import { template } from "../kubernetes/workloads/manifests.ts";
import { AlertHarness } from "./alert-harness.ts";

const key = serviceKey("default", "backup");
const header = { apiVersion: "batch/v1", metadata: { name: "backup" } };

function jobSpec(changes: object = {}): object {
  return { backoffLimit: 0, template: template({}, { restartPolicy: "Never" }), ...changes };
}

function cronJob(changes: object = {}, job: object = {}) {
  const spec = { schedule: "* * * * *", jobTemplate: { spec: jobSpec(job) }, ...changes };
  return (api: KubeHarness) => api.apply({ ...header, kind: "CronJob", spec });
}

function composeJob(overlap: "forbid" | "replace" | "allow") {
  return async ({ cluster }: KubeHarness) =>
    cluster.put({
      mode: { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 },
      template: taskTemplate({ restart: { condition: "none", delayMs: 0, windowMs: 0 } }),
      schedule: { cron: "* * * * *", timezone: "UTC", overlap, isSuspended: false },
    });
}

const cases = [
  ["a Compose job fails", composeJob("forbid"), "fails"],
  ["a CronJob with a time to live fails", cronJob({}, { ttlSecondsAfterFinished: 0 }), "fails"],
  ["a CronJob without history fails", cronJob({ failedJobsHistoryLimit: 0 }), "fails"],
  ["a Compose job hangs", composeJob("forbid"), "serves"],
  ["a Compose job is always replaced", composeJob("replace"), "serves"],
  ["a CronJob hangs", cronJob({ concurrencyPolicy: "Forbid" }), "serves"],
  ["a CronJob is always replaced", cronJob({ concurrencyPolicy: "Replace" }), "serves"],
  ["the runs of a CronJob pile up", cronJob(), "serves"],
] as const;

for (const [name, deploy, fault] of cases) {
  t.test(`${name}: the alert lasts until a run succeeds`, async (t) => {
    let isFixed = false;
    await using api = await KubeHarness.start({
      behaviourOf: () => (isFixed ? "completes" : fault),
    });
    const harness = new AlertHarness(api.cluster);
    const reason = fault === "fails" ? "job_failed" : "job_overdue";
    await deploy(api);
    t.strictSame(harness.record(190), ["", reason]);
    harness.restartDaemons();
    t.strictSame(harness.record(70), [reason]);
    isFixed = true;
    harness.record(70);
    t.strictSame(harness.record(70), [""]);
  });
}

t.test("runs that overlap one due time raise no alert", async (t) => {
  await using api = await KubeHarness.start({ behaviourOf: () => "completes", workMs: 90_000 });
  await cronJob({ concurrencyPolicy: "Forbid" })(api);
  t.strictSame(new AlertHarness(api.cluster).record(400), [""]);
});

t.test("a run that missed its starting deadline is reported until one runs", async (t) => {
  await using api = await KubeHarness.start({ behaviourOf: () => "completes" });
  const harness = new AlertHarness(api.cluster);
  await cronJob({ schedule: "0 * * * *", startingDeadlineSeconds: 10 })(api);
  api.cluster.advance(3_600_000);
  t.strictSame(harness.record(5), ["job_overdue"]);
  api.cluster.submit({ kind: "trigger_job", service: key, nowMs: api.cluster.now });
  t.strictSame(harness.record(20), [""]);
});

t.test("deleting the failed Job of a CronJob ends its alert", async (t) => {
  await using api = await KubeHarness.start({ behaviourOf: () => "fails" });
  const harness = new AlertHarness(api.cluster);
  await cronJob()(api);
  t.equal(harness.record(50).at(-1), "job_failed");
  const [job] = await api.list("Job");
  await api.delete("Job", job.metadata.name);
  t.strictSame(harness.query(), []);
});

t.test("the alert of a Job outlives its time to live, until a user acts", async (t) => {
  await using api = await KubeHarness.start({ behaviourOf: () => "fails" });
  const harness = new AlertHarness(api.cluster);
  for (const attempt of ["first", "applied again"]) {
    await api.apply({ ...header, kind: "Job", spec: jobSpec({ ttlSecondsAfterFinished: 0 }) });
    t.equal(harness.record(30).at(-1), "job_failed", attempt);
    t.strictSame(await api.list("Job"), []);
  }
  api.cluster.submit({ kind: "remove_services", services: [key] });
  t.strictSame(harness.query(), []);
});
