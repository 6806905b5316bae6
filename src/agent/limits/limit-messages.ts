// Formats the messages for OOM kills and CPU throttling.

import { formatBytes, formatCpus } from "../../lib/units.ts";
import type { TaskTemplate } from "../../model/spec/index.ts";
import { formatContainerSubject } from "../task-record.ts";

/**
 * `number` counts kills since the container started. `exitCode` is set if this kill terminated it.
 */
export function formatOomKill(kill: {
  readonly container: string;
  readonly template: TaskTemplate | undefined;
  readonly number: number;
  readonly exitCode: number | undefined;
}): string {
  const { container, template, number, exitCode } = kill;
  const summary =
    exitCode === undefined
      ? `${formatContainerSubject(container)} ran out of memory and lost a process (OOM kill ${number} since it started).`
      : `${formatContainerSubject(container)} ran out of memory and was killed (exit code ${exitCode}).`;
  if (template === undefined) return summary;
  const { memoryBytes } = template.limits;
  if (memoryBytes === undefined)
    return `${summary} It has no memory limit, so its node ran out. Set deploy.resources for the services on that node.`;
  return `${summary} Its limit is ${formatBytes(memoryBytes)}; to raise it, set deploy.resources.limits.memory.`;
}

export function formatThrottling(template: TaskTemplate | undefined, percent: number): string {
  const cpuMillis = template?.limits.cpuMillis;
  const limit = cpuMillis === undefined ? "cpu_quota" : `limit of ${formatCpus(cpuMillis)}`;
  return `It was throttled ${percent} % of the time by its ${limit}: raise the limit or the health check timeout.`;
}
