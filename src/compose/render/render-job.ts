// Renders a service's mode and its job settings as Compose keys.

import { durationLiteral } from "../../lib/units.ts";
import { omitDefault, omitEmpty } from "../../model/spec/diff/omit-defaults.ts";
import { isJobMode } from "../../model/spec/service-queries.ts";
import type { Json, ServiceSpec } from "../../model/spec/service-spec.ts";
import { defaultRetries } from "../compile/deploy/compile-job.ts";

type Keys = Readonly<Record<string, Json>>;

/** Renders `deploy.mode` and `deploy.replicas`. */
export function renderMode(mode: ServiceSpec["mode"]): Keys {
  switch (mode.kind) {
    case "replicated":
      return mode.replicas === 1 ? {} : { replicas: mode.replicas };
    case "replicated-job":
      return omitEmpty({ mode: mode.kind, replicas: omitDefault(mode.completions, 1) });
    default:
      return { mode: mode.kind };
  }
}

/** Renders `x-job` and `x-schedule`. */
export function renderJob({ mode, schedule }: ServiceSpec): Keys {
  const parallelism =
    mode.kind === "replicated-job" ? omitDefault(mode.parallelism, mode.completions) : undefined;
  return {
    ...(parallelism !== undefined && { "x-job": { parallelism } }),
    ...(schedule !== undefined && {
      "x-schedule": omitEmpty({
        cron: schedule.cron,
        timezone: omitDefault(schedule.timezone, "UTC"),
        overlap: omitDefault(schedule.overlap, "forbid"),
        suspend: schedule.isSuspended || undefined,
      }),
    }),
  };
}

/** Renders a job's retries as `deploy.restart_policy`, although each creates a new task. */
export function renderRetries({ mode, template }: ServiceSpec): Keys | undefined {
  if (!isJobMode(mode)) return undefined;
  const delay = omitDefault(template.restart.delayMs, 0, durationLiteral);
  if (mode.retries === 0) return omitEmpty({ condition: "none", delay });
  return omitEmpty({ delay, max_attempts: omitDefault(mode.retries, defaultRetries) });
}
