// The life cycle of one container of a sandboxed pod. Each run is a new container in the engine.

import { backoffMs } from "../../lib/index.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import type { TaskContainer, TaskTemplate } from "../../model/spec/index.ts";
import type { ContainerExit } from "../../model/state/task.ts";

/** A run of this length resets the backoff. */
const stableRunMs = 60_000;
const crashBackoff = { initialMs: 1_000, maxMs: 60_000 };
/** A job has few retries, and they must last until the services that it needs are up. */
const jobBackoff = { initialMs: 10_000, maxMs: 300_000 };
const startBackoff = { initialMs: 500, maxMs: 5_000 };
const pullBackoff = { initialMs: 2_000, maxMs: 60_000 };
/** What container runtimes report for a command that could not be executed. */
const notExecutedCode = 128;

export type ContainerRecord = {
  /** The number of the current or next run, from 0. It is the container's restart label. */
  readonly run: number;
  /** The run of the sandbox in which it last started. */
  readonly sandboxRun?: number | undefined;
  readonly running?: { readonly id: string; readonly startedAtMs: number } | undefined;
  /** Set while the agent stops it. The run then fails, whatever its exit code. */
  readonly stopCause?: TaskFailure | undefined;
  /** Set if it will not run again in this sandbox. */
  readonly final?: "succeeded" | "failed" | undefined;
  /** The last two, newest first. */
  readonly exits: readonly ContainerExit[];
  readonly failure?: TaskFailure | undefined;
  /** Consecutive short runs, and consecutive failed starts. */
  readonly crashes: number;
  readonly startFailures: number;
  /** Runs that ended with the engine, the host or the sandbox. */
  readonly interruptions: number;
  /** The earliest monotonic time of the next start. */
  readonly startAtMs: number;
};

export const emptyContainerRecord: ContainerRecord = {
  run: 0,
  exits: [],
  crashes: 0,
  startFailures: 0,
  interruptions: 0,
  startAtMs: 0,
};

type Condition = TaskTemplate["restart"]["condition"];

/** The restart conditions of a container and of its pod. */
export type RestartRule = { readonly own: Condition; readonly pod: Condition };

export function restartRuleOf(
  { restart }: TaskTemplate,
  { role, template }: TaskContainer,
): RestartRule {
  const pod = restart.condition;
  if (template.lifecycle?.isSidecar) return { pod, own: "any" };
  return { pod, own: role === "init" && pod === "any" ? "on-failure" : pod };
}

export type RunEnd = { readonly exit: ContainerExit; readonly failure: TaskFailure };

/** Records the end of the current run. The first restart is immediate, and there is no last one. */
export function recordExit(
  before: ContainerRecord,
  { exit, failure }: RunEnd,
  rule: RestartRule,
  monotonicMs: number,
): ContainerRecord {
  const isInterrupted = exit.reason === "interrupted";
  const record = {
    ...before,
    running: undefined,
    stopCause: undefined,
    exits: [exit, ...before.exits.slice(0, 1)],
    failure,
    startFailures: 0,
    interruptions: before.interruptions + Number(isInterrupted),
  };
  if (exit.reason === "exited" && exit.exitCode === 0 && rule.own !== "any")
    return { ...record, failure: undefined, final: "succeeded" };
  if (rule.own === "none") return { ...record, final: "failed" };
  const run = before.run + 1;
  if (isInterrupted) return { ...record, run, startAtMs: 0 };
  const crashes = exit.finishedAtMs - exit.startedAtMs < stableRunMs ? before.crashes : 0;
  const backoff = rule.pod === "on-failure" ? jobBackoff : crashBackoff;
  const delayMs = crashes === 0 ? 0 : backoffMs(crashes - 1, backoff);
  return { ...record, run, crashes: crashes + 1, startAtMs: monotonicMs + delayMs };
}

/**
 * Makes the container wait for what it lacks, such as an image or a secret. Only a wrong command
 * counts as a run, because waiting cannot fix it.
 */
export function recordStartFailure(
  before: ContainerRecord,
  failure: TaskFailure,
  rule: RestartRule,
  { now, monotonicMs }: { readonly now: number; readonly monotonicMs: number },
): ContainerRecord {
  const { reason } = failure;
  if (reason === "command_not_found") {
    const times = { startedAtMs: now, finishedAtMs: now };
    const exit = { containerId: "", exitCode: notExecutedCode, reason, ...times };
    return recordExit(before, { exit, failure }, rule, monotonicMs);
  }
  const backoff = reason === "image_unavailable" ? pullBackoff : startBackoff;
  const startAtMs = monotonicMs + backoffMs(before.startFailures, backoff);
  return { ...before, failure, startFailures: before.startFailures + 1, startAtMs };
}
