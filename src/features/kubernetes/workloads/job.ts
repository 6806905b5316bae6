// Jobs: stored, derived from the runs of a CronJob, or showing a Compose job.

import type { IJob } from "kubernetes-models/batch/v1/Job";
import { matchesSelector } from "../../../model/spec/pods/label-selector.ts";
import { type JobRun, type Service, serviceKeyOf } from "../../../model/state/index.ts";
import { jobLabels, jobUidLabel } from "../../../model/state/objects/pod-identity.ts";
import { objectsWithUid } from "../../../model/state/objects/stored-object.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import { nameOf } from "../object.ts";
import { mergeParts } from "../pods/pod-context.ts";
import type { DerivedKind, View, WriteContext } from "../resource.ts";
import { toSelector } from "../selectors.ts";
import { formatAge, formatTime, parseTime } from "../time.ts";
import { findService, withPodLabels } from "./compile-service.ts";
import { composeWorkloads, derivedWriteError, refuseWrites } from "./compose-workloads.ts";
import type { CronJob } from "./cron-job.ts";
import { checkJobSpec, planJob, renderJobSpec, withJobDefaults } from "./job-spec.ts";
import { jobStatus } from "./job-status.ts";
import { checkImmutable, checkOwnSelector } from "./validate-workload.ts";
import {
  dependentMetadata,
  findDocument,
  groupByWorkload,
  jobOfRun,
  podTemplateOf,
} from "./workload.ts";
import {
  containerColumns,
  selectorColumn,
  type WithSpec,
  type WorkloadKind,
} from "./workload-resource.ts";

type Job = WithSpec<IJob>;

const composeJobs = composeWorkloads<Job>(
  "Job",
  (service, selector) => ({ ...renderJobSpec(service), selector }),
  observe,
);

const derived: DerivedKind<Job> = {
  ...refuseWrites,
  *groups(view) {
    yield* composeJobs.groups(view);
    yield* groupByWorkload(view, ["CronJob"], (service) => {
      const runs = listRuns(service);
      const active = runs.filter(({ state }) => state === "active");
      return {
        inputs: [
          service,
          findDocument(view, service),
          JSON.stringify(active.map((run) => jobStatus(view, service, run))),
        ],
        build: () => runs.map((run) => runToJob(view, service, run)),
      };
    });
  },
  async delete(job, _options, context) {
    const { view, nowMs } = context;
    const [owner] = objectsWithUid(
      view.state,
      job.metadata?.ownerReferences?.[0]?.uid ?? "",
    ).values();
    const service = findService(view, owner);
    const run = service?.runs?.find(({ number }) => jobOfRun(service, number).name === nameOf(job));
    if (service === undefined || run === undefined) throw derivedWriteError(view, job);
    await context.submit({
      kind: "delete_run",
      service: serviceKeyOf(service.spec),
      run: run.number,
      nowMs,
    });
  },
};

export const jobKind: WorkloadKind<Job> = {
  group: "batch",
  kind: "Job",
  plural: "jobs",
  columns: [
    nameColumn,
    { name: "Status", cell: ({ status }) => status?.conditions?.at(-1)?.type ?? "Running" },
    { name: "Completions", cell: formatCompletions },
    { name: "Duration", cell: (job, { nowMs }) => formatDuration(job, nowMs) },
    ageColumn,
    ...containerColumns,
    selectorColumn,
  ],
  stored: {
    setDefaults(job) {
      job.spec = withJobDefaults(job.spec);
      inheritLabels(job);
    },
    prepare: generateSelector,
    validate,
  },
  plan: (job) => planJob(nameOf(job), job.spec),
  observe,
  derived,
};

/** The two share one map, so the Job also gets the labels that are generated afterwards. */
function inheritLabels({ metadata = {}, spec }: Job): void {
  const labels = spec.template.metadata?.labels;
  if (labels !== undefined) metadata.labels ??= labels;
}

/** It replaces the uid of an exported Job, which can therefore be applied again. */
function generateSelector(job: Job, { previous }: WriteContext<Job>): void {
  const { spec, metadata: { uid = "" } = {} } = job;
  if (spec.manualSelector || previous !== undefined) return;
  spec.template.metadata ??= {};
  spec.template.metadata.labels ??= {};
  Object.assign(spec.template.metadata.labels, jobLabels({ name: nameOf(job), uid }));
  spec.selector = mergeParts(spec.selector ?? {}, [{ matchLabels: { [jobUidLabel]: uid } }]);
  inheritLabels(job);
}

function validate(job: Job, { findings, previous }: WriteContext<Job>): void {
  const { spec } = job;
  const generated = jobLabels({ name: nameOf(job), uid: job.metadata?.uid ?? "" });
  if (
    !previous &&
    !spec.manualSelector &&
    !matchesSelector(toSelector(spec.selector ?? {}), generated)
  )
    findings.invalid("spec.selector", spec.selector, "remove it, or set manualSelector");
  checkJobSpec(findings, "spec", spec);
  checkOwnSelector(findings, spec);
  checkImmutable(findings, spec, previous?.spec, [
    "completions",
    "selector",
    "template",
    "completionMode",
    "podFailurePolicy",
  ]);
}

/** A Compose job runs again after each change, and is not complete before that. */
function observe(_job: Job, service: Service, view: View) {
  const run = listRuns(service).findLast(({ revision }) => revision === service.revision);
  return { status: jobStatus(view, service, run) };
}

function listRuns({ runs = [] }: Service): readonly JobRun[] {
  return runs.filter(
    ({ state, isDeleted }) => !isDeleted && state !== "skipped" && state !== "replaced",
  );
}

function runToJob(view: View, service: Service, run: JobRun): Job {
  const job = jobOfRun(service, run.number);
  const { metadata, spec = renderJobSpec(service) } =
    findDocument<CronJob>(view, service)?.spec.jobTemplate ?? {};
  const template = withPodLabels(
    podTemplateOf(service, service.templates.get(run.revision)),
    jobLabels(job),
  );
  const dueAt = formatTime(run.dueAtMs ?? run.startedAtMs);
  return {
    apiVersion: "batch/v1",
    kind: "Job",
    metadata: {
      ...dependentMetadata(service, job, run.startedAtMs),
      generation: 1,
      labels: metadata?.labels ?? template.metadata?.labels ?? {},
      annotations: {
        ...metadata?.annotations,
        "batch.kubernetes.io/cronjob-scheduled-timestamp": dueAt,
      },
    },
    spec: {
      ...withJobDefaults(spec),
      selector: { matchLabels: { [jobUidLabel]: job.uid } },
      template,
    },
    status: jobStatus(view, service, run),
  };
}

function formatCompletions({ spec: { completions, parallelism = 1 }, status }: Job): string {
  return `${status?.succeeded ?? 0}/${completions ?? (parallelism > 1 ? `1 of ${parallelism}` : 1)}`;
}

function formatDuration(
  { status: { startTime, completionTime } = {} }: Job,
  nowMs: number,
): string {
  return startTime ? formatAge(startTime, completionTime ? parseTime(completionTime) : nowMs) : "";
}
