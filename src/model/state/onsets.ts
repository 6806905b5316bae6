// Tracks when each problem in a node's report began, for the start times of alerts.

import { elapsedMs, type ServiceKey, type TaskId } from "../../lib/index.ts";
import type { NodeWarning } from "../reasons/schemas.ts";
import type { NodeReport, Onset, PortProblem } from "./observations.ts";
import { isServing, type TaskStatus } from "./task.ts";

/** Maximum number of onsets in a report. */
export const maxOnsets = 200;
export const maxOnsetKeyLength = 300;

/** A task that has served for this long has recovered from its crashes. */
export const taskRecoveryMs = 600_000;

/** The used fraction at which a disk is reported as full. */
export const fullDiskThreshold = 0.9;

/** The keys that identify the onsets in a report. */
export const onsetKeys = {
  engine: "engine",
  disk: "disk",
  drain: "drain",
  task: (id: TaskId): string => id,
  pending: (service: ServiceKey): string => `pending:${service}`.slice(0, maxOnsetKeyLength),
  port: ({ address = "", port, protocol }: PortProblem): string =>
    `port:${address && `${address}:`}${port}/${protocol ?? "tcp"}`,
  warning: (warning: NodeWarning): string => keyOfWarning(warning).slice(0, maxOnsetKeyLength),
} as const;

/**
 * The usual key is the start of the message without its numbers, in which alone two warnings about
 * ports or disks may differ. Other nodes compute the same key to look the onset up.
 */
function keyOfWarning({ reason, message, details }: NodeWarning): string {
  if (reason === "port_blocked") return `blocked:${details.command?.replaceAll(/\W+/g, "-")}`;
  if (details.device !== undefined) return `${reason}:${details.device.replaceAll(/\W+/g, "-")}`;
  const words = message.replace(/(?:\d+ (?:ms|s|min|h|days)\b|[^A-Za-z])+/g, "-");
  return `warning:${words.slice(0, 40)}`.toLowerCase();
}

/** Returns the disk usage in percent if it has reached the alert threshold. */
export function fullDiskPercent({ usage }: Pick<NodeReport, "usage">): number | undefined {
  if (usage === undefined || usage.diskCapacityBytes === 0) return undefined;
  const share = usage.diskBytes / usage.diskCapacityBytes;
  return share < fullDiskThreshold ? undefined : Math.floor(share * 100);
}

/** Counts a task's restarts, excluding those caused by its engine or host. */
export function countCrashes({ restarts, interruptions = 0 }: TaskStatus): number {
  return restarts - interruptions;
}

/** Computes the onset of each problem in a report, carrying times over from the previous report. */
export function computeOnsets(
  report: NodeReport,
  before: NodeReport | undefined,
  { nowMs, isDraining }: { readonly nowMs: number; readonly isDraining: boolean },
): readonly Onset[] {
  const known = new Map(before?.onsets?.map((onset) => [onset.key, onset]));
  const keys = [
    ...(report.isEngineSilent === true ? [onsetKeys.engine] : []),
    ...(fullDiskPercent(report) === undefined ? [] : [onsetKeys.disk]),
    ...(isDraining ? [onsetKeys.drain] : []),
    ...(report.portProblems ?? []).map(onsetKeys.port),
    ...(report.warnings ?? []).map(onsetKeys.warning),
    ...(report.pending ?? []).map(({ service }) => onsetKeys.pending(service)),
  ];
  const onsets = keys.map((key) => known.get(key) ?? { key, sinceMs: nowMs });
  for (const status of report.tasks) {
    const key = onsetKeys.task(status.taskId);
    const onset = known.get(key);
    if (onset !== undefined) {
      if (!hasRecovered(status, onset, nowMs)) onsets.push(onset);
    } else if (status.message !== "") {
      const previous = before?.tasks.find(({ taskId }) => taskId === status.taskId);
      const endsBefore = previous === undefined ? 0 : countCrashes(previous);
      const hasBegun =
        countCrashes(status) > endsBefore ||
        status.health === "unhealthy" ||
        status.isPaused === true;
      if (hasBegun) onsets.push({ key, sinceMs: nowMs, endsBefore });
    }
  }
  return onsets.slice(0, maxOnsets);
}

function hasRecovered(status: TaskStatus, { endsBefore = 0 }: Onset, nowMs: number): boolean {
  if (!isServing(status)) return false;
  return countCrashes(status) === endsBefore || elapsedMs(status.sinceMs, nowMs) >= taskRecoveryMs;
}
