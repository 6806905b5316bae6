import type { TaskFailure } from "../schemas.ts";
import { parseLegacyFailure } from "./failures.ts";

/**
 * Below cluster version 9, the replicated state has only a sentence for why a task stopped, or a
 * task or run failed. This parses those records.
 */

/** How the stop reasons that a decision depends on begin. The first match counts. */
const stopPrefixes = {
  not_started: "Failed: it could not be started on ",
  failed: "Failed: ",
  preempted: "Preempted by ",
  stopped_for_update: "Stopped first, to be updated to revision ",
  stopped_for_dependency: "Stopped, to start anew after a service that it depends on was updated.",
  volume_locked: "Stopped while its volume is being ",
  deleted: "Deleted on request.",
  evicted: "Evicted on request.",
  abandoned: "Its node was down for too long.",
  /** Only release 0.3 writes it. */
  displaced: "Its node became unavailable during a rollout.",
  replaced: "Replaced by revision ",
  scaled_down: "Scaled down to ",
  never_ready: "Scaled down before it became ready.",
  withdrawn: "Withdrawn, because its revision could not start: ",
} as const;

const volumesLeftSuffix = " Its volumes wait on its node.";

type LegacyStopCode = keyof typeof stopPrefixes;

const legacyStopCodes = Object.keys(stopPrefixes) as LegacyStopCode[];

/** Undefined for a reason that no decision depends on. */
export function parseLegacyStopCode(stopReason = ""): LegacyStopCode | undefined {
  return legacyStopCodes.find((code) => stopReason.startsWith(stopPrefixes[code]));
}

export function parseLegacyVolumesLeft(stopReason = ""): boolean {
  return stopReason.endsWith(volumesLeftSuffix);
}

/** The stop reasons and run messages that quote nothing from a task. */
const routine = [
  /^Its node(?:'s container engine)? (?:was lost|was removed|is draining|(?:is draining or )?does not meet the constraints any more)$/,
  /^(?:Updated to|Replaced by|Stopped first, to be updated to) revision \d+(?: before it got traffic)?$/,
  /^[Tt]he service (?:was removed|was stopped|became a job|is no job any more)$/,
  /^(?:A|Stopped, to start anew after a) service that it depends on was updated$/,
  /^Stopped while its volume is being [a-z ]+(?: (?:from|to|on) \S+){0,2}$/,
  /^Preempted by \S+ \(priority -?\d+ > -?\d+\)$/,
  /^(?:(?:Deleted|Evicted) on request|Its node (?:became unavailable during a rollout|was down for too long))$/,
  /^The (?:job is suspended|run (?:was deleted|exceeded its deadline of [\w .]+))$/,
  /^Its data is not on its node$/,
  /^(?:Rebalanced|The move was cancelled: the new task [a-z ]+)$/,
  /^Scaled down (?:to \d+ replicas?|before it became ready)$/,
  /^(?:Another task does the same work|The task on \S+ has done its work)$/,
  /^Run \d+ (?:of the job (?:has succeeded|has failed|is over)|was still going on|took its place)$/,
  /^(?:The last \d+ runs are kept|\d+ earlier due times were missed)$/,
  /^(?:The job was changed \(revision \d+\)|Revision \d+ is not known any more)$/,
];
const routineEnding =
  /(?:; a new task on \S+ replaces it|; it stops before another one starts)?\.$/;
const failurePrefix =
  /^(?:Failed: (?:it could not be started on \S+: )?|Withdrawn, because its revision could not start: |(?:task \d+|the task of one node) failed (?:once|\d+ times): |The run reached its backoff limit of \d+: )/;

/**
 * The failure in a stop reason, a task result or a run's message. Undefined only for text that is
 * known to hold none, so that redaction treats any other text as a failure.
 */
export function decodeStoredFailure(stored: string | undefined): TaskFailure | undefined {
  if (!stored) return undefined;
  const text = stored.replace(volumesLeftSuffix, "");
  const core = text.replace(routineEnding, "");
  if (routine.some((pattern) => pattern.test(core))) return undefined;
  return parseLegacyFailure(text.replace(failurePrefix, ""));
}
