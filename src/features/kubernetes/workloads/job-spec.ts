// Checks and compiles the spec of a Job, which a CronJob has as its template.

import type { IJobSpec } from "kubernetes-models/batch/v1/JobSpec";
import type { IContainer } from "kubernetes-models/v1/Container";
import type { IPodTemplateSpec } from "kubernetes-models/v1/PodTemplateSpec";
import { toPodUpdate } from "../../../model/spec/pods/pod-update.ts";
import type { Service } from "../../../model/state/index.ts";
import { completionIndexLabel } from "../../../model/state/objects/pod-identity.ts";
import type { Findings } from "../findings.ts";
import type { ServicePlan } from "./compile-service.ts";
import { checkCounts, checkTemplate } from "./validate-workload.ts";

export function withJobDefaults(spec: IJobSpec): IJobSpec {
  return {
    ...(spec.parallelism === undefined && { completions: 1 }),
    parallelism: 1,
    backoffLimit: 6,
    completionMode: "NonIndexed",
    suspend: false,
    manualSelector: false,
    podReplacementPolicy: spec.podFailurePolicy ? "Failed" : "TerminatingOrFailed",
    ...spec,
  };
}

export function checkJobSpec(findings: Findings, path: string, spec: IJobSpec): void {
  checkCounts(findings, path, spec, [
    "parallelism",
    "completions",
    "activeDeadlineSeconds",
    "backoffLimit",
    "ttlSecondsAfterFinished",
  ]);
  findings.oneOf(`${path}.completionMode`, spec.completionMode, ["NonIndexed", "Indexed"]);
  findings.oneOf(`${path}.podReplacementPolicy`, spec.podReplacementPolicy, [
    "Failed",
    "TerminatingOrFailed",
  ]);
  if (spec.completionMode === "Indexed" && spec.completions === undefined)
    findings.required(`${path}.completions`, "it is the number of indexes");
  if (spec.completions === 0)
    findings.forbidden(
      `${path}.completions`,
      "a Job needs at least one completion. To run nothing, set suspend",
    );
  checkTemplate(findings, `${path}.template`, spec.template);
  if (spec.template.spec?.restartPolicy === "Always")
    findings.required(`${path}.template.spec.restartPolicy`, "use OnFailure or Never");
}

export function planJob(name: string, submitted: IJobSpec): ServicePlan {
  const spec = withJobDefaults(submitted);
  const parallelism = spec.parallelism || 1;
  const { completions = parallelism, backoffLimit = 0, template } = spec;
  const isIndexed = spec.completionMode === "Indexed";
  return {
    settings: {
      mode: { kind: "replicated-job", completions, parallelism, retries: backoffLimit },
      update: toPodUpdate({ kind: "on-delete" }),
      batch: {
        backoffLimit,
        deadlineMs: toMs(spec.activeDeadlineSeconds),
        ttlMs: toMs(spec.ttlSecondsAfterFinished),
        isIndexed: isIndexed || undefined,
        isWorkQueue: spec.completions === undefined || undefined,
        isSuspended: spec.suspend || spec.parallelism === 0 || undefined,
      },
    },
    naming: { kind: "generated", prefix: name },
    template: isIndexed ? withIndexVariable(template) : template,
  };
}

export function toMs(seconds: number | undefined): number | undefined {
  return seconds && Math.min(seconds * 1_000, Number.MAX_SAFE_INTEGER);
}

function withIndexVariable({
  spec = { containers: [] },
  ...template
}: IPodTemplateSpec): IPodTemplateSpec {
  const name = "JOB_COMPLETION_INDEX";
  const valueFrom = { fieldRef: { fieldPath: `metadata.labels['${completionIndexLabel}']` } };
  const add = ({ env = [], ...container }: IContainer) => ({
    ...container,
    env: env.some((each) => each.name === name) ? env : [...env, { name, valueFrom }],
  });
  const { containers, initContainers = [] } = spec;
  return {
    ...template,
    spec: { ...spec, containers: containers.map(add), initContainers: initContainers.map(add) },
  };
}

/** The settings of a Compose job. One that runs on every node has no fixed count. */
export function renderJobSpec({ spec: { mode } }: Service): IJobSpec {
  return withJobDefaults({
    parallelism: 1,
    ...(mode.kind === "replicated-job" && {
      completions: mode.completions,
      parallelism: mode.parallelism,
    }),
    ...("retries" in mode && { backoffLimit: mode.retries }),
    template: {},
  });
}
