import type { ServiceSpec, TaskTemplate } from "./service-spec.ts";

const baseMs = 60_000;
/** The engine's defaults, assumed for a health check that the image defines. */
const imageHealthCheck = { startPeriodMs: 0, retries: 3, intervalMs: 30_000, timeoutMs: 30_000 };

/**
 * How long a container may take to become ready. A rollout waits this long for it, and its node
 * does not restart it for a failing health check any sooner.
 * @param checked The container's template, if the file or the image gives it a health check.
 */
export function startDeadlineMs(
  spec: Pick<ServiceSpec, "update" | "rollback"> | undefined,
  checked: Pick<TaskTemplate, "healthCheck" | "imageHealthTiming"> | undefined,
): number {
  const monitorMs = Math.max(spec?.update.monitorMs ?? 0, spec?.rollback?.monitorMs ?? 0);
  if (checked === undefined) return baseMs + monitorMs;
  const { startPeriodMs, retries, intervalMs, timeoutMs } = healthTimingOf(checked);
  return baseMs + monitorMs + startPeriodMs + (retries + 1) * (intervalMs + timeoutMs);
}

/** The timing of a container's health check, whether the file or the image defines it. */
export function healthTimingOf(checked: Pick<TaskTemplate, "healthCheck" | "imageHealthTiming">) {
  const {
    startPeriodMs = imageHealthCheck.startPeriodMs,
    retries = imageHealthCheck.retries,
    intervalMs = imageHealthCheck.intervalMs,
    timeoutMs = imageHealthCheck.timeoutMs,
  } = checked.healthCheck ?? checked.imageHealthTiming ?? {};
  return { startPeriodMs, retries, intervalMs, timeoutMs };
}
