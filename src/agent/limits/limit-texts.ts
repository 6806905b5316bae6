import { formatBytes, formatCpus } from "../../lib/units.ts";
import type { TaskTemplate } from "../../model/spec/index.ts";
import { containerText } from "../task-record.ts";

/** Of the kill of that `number` since the container's start; with `exitCode` where it was its end. */
export function killText(kill: {
  readonly container: string;
  readonly template: TaskTemplate | undefined;
  readonly number: number;
  readonly exitCode: number | undefined;
}): string {
  const { container, template, number, exitCode } = kill;
  const what =
    exitCode === undefined
      ? `${containerText(container)} lost a process for lack of memory (kill ${number} since its start).`
      : `${containerText(container)} was killed for lack of memory (exit code ${exitCode}).`;
  if (template === undefined) return what;
  const { memoryBytes } = template.limits;
  if (memoryBytes === undefined)
    return `${what} It has no limit: its machine ran out. Set deploy.resources for what runs there.`;
  return `${what} Its limit is ${formatBytes(memoryBytes)}; to raise it, set deploy.resources.limits.memory.`;
}

export function throttlingText(template: TaskTemplate | undefined, percent: number): string {
  const cpuMillis = template?.limits.cpuMillis;
  const limit = cpuMillis === undefined ? "cpu_quota" : `limit of ${formatCpus(cpuMillis)}`;
  return `It was throttled ${percent} % of the time by its ${limit}: raise that, or give the check more time.`;
}
