import { pluralize } from "../../lib/index.ts";
import { durationLiteral, formatBytes, formatCpus } from "../../lib/units.ts";
import { scalesByMemory } from "../../model/state/scaling.ts";
import { fractionalReplicas, isOverloaded, type Load, type ScalingPolicy } from "./policy.ts";

/** Formats the metrics that a service scales by: `200 concurrent requests (20 per replica)`. */
export function formatScalingLoad(policy: ScalingPolicy, load: Load): string {
  const { concurrency, cpuPercent, cpuBaseMillis, memoryTargetBytes, max } = policy;
  const requests = pluralize(round(load.concurrency, 1), "concurrent request");
  const parts = [
    concurrency && `${requests} (${concurrency} per replica)`,
    cpuPercent &&
      `${formatCpus(load.cpuMillis)} (${formatCpus((cpuBaseMillis * cpuPercent) / 100)} per replica)`,
    memoryTargetBytes &&
      load.memoryBytes !== undefined &&
      `${formatBytes(load.memoryBytes)} of memory (${formatBytes(memoryTargetBytes)} per replica)`,
  ];
  const text =
    parts.filter(Boolean).join(" and ") || (scalesByMemory(policy) ? "unknown" : requests);
  return isOverloaded(max, fractionalReplicas(policy, load))
    ? `${text}, too much for \`max: ${max}\``
    : text;
}

/** Formats a scaling policy as a sentence, including its defaults. */
export function formatScalingPolicy(policy: ScalingPolicy): string {
  const { min, max, concurrency, cpuPercent, cpuBaseMillis, windowMs, cooldownMs, idleMs } = policy;
  const parts = [
    `From ${min} to ${pluralize(max, "replica")}`,
    concurrency && `${pluralize(concurrency, "concurrent request")} each`,
    cpuPercent && `${cpuPercent} % of ${formatCpus(cpuBaseMillis)} each`,
    policy.memoryTargetBytes && `${formatBytes(policy.memoryTargetBytes)} of memory each`,
    `window ${durationLiteral(windowMs)}`,
    `cooldown ${durationLiteral(cooldownMs)}`,
    min === 0 && `scales to zero after ${durationLiteral(idleMs)} idle`,
  ];
  return `${parts.filter(Boolean).join(", ")}.`;
}

export function formatWholeSeconds(ms: number): string {
  return durationLiteral(Math.ceil(ms / 1_000) * 1_000);
}

function round(value: number, digits: number): number {
  return Number(value.toFixed(digits));
}
