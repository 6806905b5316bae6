// Compiles the settings of jobs: schedule, completions, parallelism and retries.

import { parseCron } from "../../../model/spec/cron.ts";
import type { JobMode } from "../../../model/spec/service-queries.ts";
import type { ScheduleSpec, TaskTemplate } from "../../../model/spec/service-spec.ts";
import { isTimeZone } from "../../../model/spec/time-zone.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import { Section } from "../../load/section.ts";
import { overlapPolicies } from "../../schema/deploy-keys.ts";

/** Number of retries of a job that the manifest declares or allows to restart, if it sets none. */
export const defaultRetries = 3;
/** Limited because the state keeps every task of a run as long as the run. */
export const maxCompletions = 1_000;

/** Compiles `x-schedule`. */
export function compileSchedule(service: Section): ScheduleSpec | undefined {
  const times = compileCron(service, "x-schedule");
  if (times === undefined) return undefined;
  const { cron, timezone, section } = times;
  return {
    cron,
    timezone,
    overlap: section?.choice("overlap", overlapPolicies) ?? "forbid",
    isSuspended: section?.boolean("suspend") ?? false,
  };
}

/** Reads a cron string, or a map with `cron` and `timezone`, which is returned as `section`. */
export function compileCron(
  owner: Section,
  key: "x-schedule" | "x-export",
): { readonly cron: string; readonly timezone: string; readonly section?: Section } | undefined {
  const given = owner.short(key);
  if (given === undefined) return undefined;
  if (!(given instanceof Section)) {
    const parsed = parseCron(given.text);
    if (parsed.kind === "invalid") owner.reject(key, "a schedule", parsed.message);
    return { cron: given.text, timezone: "UTC" };
  }
  const section = given;
  const cron = section.text("cron");
  const timezone = section.text("timezone") ?? "UTC";
  if (cron === undefined) {
    if (!section.has("cron")) section.reject("cron", "a schedule such as `0 3 * * *`");
    return undefined;
  }
  checkCron(section, { cron, timezone });
  return { cron, timezone, section };
}

/** Reports an invalid `cron` or `timezone` of a section. */
export function checkCron(
  section: Section,
  { cron, timezone }: Pick<ScheduleSpec, "cron" | "timezone">,
): void {
  const parsed = parseCron(cron);
  if (parsed.kind === "invalid") section.reject("cron", "a schedule", parsed.message);
  if (!isTimeZone(timezone)) {
    section.reject("timezone", "the name of a time zone such as `Europe/Berlin`");
  }
}

/** Compiles a job's completions, parallelism and retries. */
export function compileJobMode(
  service: Section,
  options: {
    readonly kind: JobMode["kind"];
    readonly replicas: number | undefined;
    readonly retries: number;
    readonly diagnostics: Diagnostics;
  },
): JobMode {
  const { kind, replicas, retries, diagnostics } = options;
  const job = service.child("x-job");
  const parallelism = job?.integer("parallelism");
  if (kind === "global-job") {
    if (parallelism !== undefined) {
      const message = "a job in mode `global-job` runs on all nodes at once";
      diagnostics.problem(
        job?.positionOf("parallelism") ?? service.position,
        message,
        "remove `parallelism`",
      );
    }
    return { kind, retries };
  }
  const completions = replicas ?? 1;
  if (completions > maxCompletions) {
    diagnostics.problem(
      service.position,
      `a job must have from 1 to ${maxCompletions} completions, not ${completions}`,
      "change `deploy.replicas`",
    );
  }
  return { kind, completions, parallelism: parallelism ?? completions, retries };
}

/**
 * Compiles a job's restart policy. Its tasks are never restarted in place: the leader creates a new
 * task for each retry, so that retries can move to another node and all are counted.
 * `isImplied` means that `depends_on` or `triggers` make it a job, which Compose would not retry.
 */
export function compileJobRestart(
  service: Section,
  deploy: Section | undefined,
  {
    policy,
    isImplied,
    diagnostics,
  }: {
    readonly policy: TaskTemplate["restart"];
    readonly isImplied: boolean;
    readonly diagnostics: Diagnostics;
  },
): { readonly restart: TaskTemplate["restart"]; readonly retries: number } {
  const chosen = deploy?.child("restart_policy");
  const isExplicit = chosen?.has("condition") ?? service.has("restart");
  if (isExplicit && policy.condition === "any") {
    diagnostics.problem(
      chosen?.positionOf("condition") ?? service.positionOf("restart"),
      "a job cannot be restarted after it has succeeded",
      "write `on-failure`, or `none` for no retries",
    );
  }
  const isNever = isExplicit && policy.condition === "none";
  // Compose runs such a service once, and a migration that failed halfway may not be repeatable.
  const runsOnce = isImplied && chosen === undefined && !service.has("restart");
  const retries = isNever || runsOnce ? 0 : (policy.maxAttempts ?? defaultRetries);
  return { restart: { condition: "none", delayMs: policy.delayMs, windowMs: 0 }, retries };
}
