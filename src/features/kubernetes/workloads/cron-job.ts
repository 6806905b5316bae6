import type { ICronJob } from "kubernetes-models/batch/v1/CronJob";
import { parseCron } from "../../../model/spec/cron.ts";
import { isTimeZone } from "../../../model/spec/time-zone.ts";
import type { Service } from "../../../model/state/index.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import { nameOf, namespaceOf } from "../object.ts";
import { mergeParts } from "../pods/pod-context.ts";
import type { WriteContext } from "../resource.ts";
import { formatAge, formatTime } from "../time.ts";
import type { ServicePlan } from "./compile-service.ts";
import { composeWorkloads } from "./compose-workloads.ts";
import { checkJobSpec, planJob, renderJobSpec, toMs } from "./job-spec.ts";
import { checkCounts } from "./validate-workload.ts";
import { jobOfRun } from "./workload.ts";
import {
  containerColumns,
  selectorColumn,
  type WithSpec,
  type WorkloadKind,
} from "./workload-resource.ts";

export type CronJob = WithSpec<ICronJob>;

/** Leaves room for the suffix of its Jobs, whose names are label values. */
const maxNameLength = 52;

const overlaps = { Allow: "allow", Forbid: "forbid", Replace: "replace" } as const;
const concurrencyPolicies = { allow: "Allow", forbid: "Forbid", replace: "Replace" } as const;

export const cronJobKind: WorkloadKind<CronJob> = {
  group: "batch",
  kind: "CronJob",
  plural: "cronjobs",
  shortNames: ["cj"],
  columns: [
    nameColumn,
    { name: "Schedule", cell: ({ spec }) => spec.schedule },
    { name: "Timezone", cell: ({ spec }) => spec.timeZone ?? "<none>" },
    { name: "Suspend", cell: ({ spec }) => (spec.suspend ? "True" : "False") },
    { name: "Active", cell: ({ status }) => status?.active?.length ?? 0 },
    {
      name: "Last Schedule",
      cell: ({ status }, { nowMs }) =>
        status?.lastScheduleTime ? formatAge(status.lastScheduleTime, nowMs) : "<none>",
    },
    ageColumn,
    ...containerColumns,
    { ...selectorColumn, cell: () => "<none>" },
  ],
  stored: {
    setDefaults({ spec }) {
      spec.concurrencyPolicy ??= "Allow";
      spec.suspend ??= false;
      spec.successfulJobsHistoryLimit ??= 3;
      spec.failedJobsHistoryLimit ??= 1;
    },
    validate,
  },
  plan,
  observe,
  derived: composeWorkloads<CronJob>(
    "CronJob",
    (service) => {
      const { cron = "", timezone = "UTC", overlap = "forbid" } = service.spec.schedule ?? {};
      return {
        schedule: cron,
        timeZone: timezone,
        concurrencyPolicy: concurrencyPolicies[overlap],
        jobTemplate: { metadata: {}, spec: renderJobSpec(service) },
      };
    },
    observe,
  ),
};

function validate(cronJob: CronJob, { findings }: WriteContext<CronJob>): void {
  const { spec } = cronJob;
  const {
    schedule,
    timeZone,
    jobTemplate: { spec: job = { template: {} } },
  } = spec;
  const parsed = schedule && parseCron(toNativeCron(schedule));
  if (!parsed) findings.required("spec.schedule");
  else if (parsed.kind === "invalid") findings.invalid("spec.schedule", schedule, parsed.message);
  if (timeZone !== undefined && !isTimeZone(timeZone))
    findings.invalid("spec.timeZone", timeZone, "use a name such as Europe/Berlin");
  findings.oneOf("spec.concurrencyPolicy", spec.concurrencyPolicy, Object.keys(overlaps));
  checkCounts(findings, "spec", spec, [
    "startingDeadlineSeconds",
    "successfulJobsHistoryLimit",
    "failedJobsHistoryLimit",
  ]);
  checkJobSpec(findings, "spec.jobTemplate.spec", job);
  for (const field of ["selector", "manualSelector"] as const)
    if (job[field])
      findings.invalid(
        `spec.jobTemplate.spec.${field}`,
        job[field],
        "each Job gets its own selector. Remove it",
      );
  if (nameOf(cronJob).length > maxNameLength)
    findings.invalid("metadata.name", nameOf(cronJob), `use at most ${maxNameLength} characters`);
}

function toNativeCron(schedule: string): string {
  return schedule.replaceAll("?", "*");
}

function plan(cronJob: CronJob): ServicePlan {
  const { spec } = cronJob;
  const schedule = {
    cron: toNativeCron(spec.schedule),
    timezone: spec.timeZone ?? "UTC",
    overlap: overlaps[spec.concurrencyPolicy ?? "Allow"],
    isSuspended: spec.suspend,
  };
  const batch = {
    history: { succeeded: spec.successfulJobsHistoryLimit, failed: spec.failedJobsHistoryLimit },
    startingDeadlineMs: toMs(spec.startingDeadlineSeconds),
  };
  const job = planJob(nameOf(cronJob), spec.jobTemplate.spec ?? { template: {} });
  return mergeParts(job, [{ settings: { schedule, batch } }]);
}

function observe(cronJob: CronJob, service: Service) {
  const { runs = [], spec } = service;
  const active = runs
    .filter(({ state }) => state === "active")
    .map(({ number }) => ({
      apiVersion: "batch/v1",
      namespace: namespaceOf(cronJob),
      ...jobOfRun(service, number),
    }));
  const scheduledAtMs = runs.findLast(
    ({ state, dueAtMs }) => dueAtMs && state !== "skipped",
  )?.dueAtMs;
  const succeededAtMs = runs.findLast(({ state }) => state === "succeeded")?.endedAtMs;
  return {
    spec: { suspend: spec.schedule?.isSuspended },
    status: {
      ...(active.length > 0 && { active }),
      ...(scheduledAtMs && { lastScheduleTime: formatTime(scheduledAtMs) }),
      ...(succeededAtMs && { lastSuccessfulTime: formatTime(succeededAtMs) }),
    },
  };
}
