// Applies a task's restart policy, with exponential backoff and crash loop detection.

import { backoffMs } from "../lib/index.ts";
import type { TaskFailure } from "../model/reasons/schemas.ts";
import type { TaskTemplate } from "../model/spec/index.ts";

/** A shorter run is a quick failure. A longer one resets the count of consecutive kills. */
const quickRunMs = 10_000;
/** A run of this length resets the backoff, unless the policy has its own window. */
const calmRunMs = 30_000;
/** Consecutive quick failures that a node tolerates. The next one fails the task. */
const maxQuickFailures = 5;
/** A killed container counts as having been up if it ran at least this long. */
const upMs = 1_000;
/** Consecutive external kills that are restarted without backoff. */
const maxFreeKills = 10;
const backOffFirstMs = 1_000;
const backOffMaxMs = 60_000;

/** The counters from a task's earlier runs that the restart decision needs. */
export type RestartHistory = {
  /** The total number of restarts. Never decreases. */
  readonly restarts: number;
  readonly quickFailures: number;
  readonly backOffSteps: number;
  readonly killsInARow: number;
  /** Restarts that count against the policy's `maxAttempts`. */
  readonly attempts: number;
  /** Restarts caused by neither the application nor its operator. */
  readonly interruptions: number;
};

export const newRestartHistory: RestartHistory = {
  restarts: 0,
  quickFailures: 0,
  backOffSteps: 0,
  killsInARow: 0,
  attempts: 0,
  interruptions: 0,
};

/** Describes how a container, or an attempt to start one, terminated. */
export type ContainerEnd = {
  /**
   * `killed`: signalled or removed externally, through no fault of the application. `interrupted`:
   * stopped with the engine or the host.
   */
  readonly cause: "exited" | "killed" | "interrupted" | "unhealthy" | "start_failed";
  readonly exitCode?: number;
  readonly failure: TaskFailure;
  /** How long the container was working before it terminated. */
  readonly workedForMs: number;
};

export type RestartDecision =
  | { readonly kind: "restart"; readonly delayMs: number; readonly history: RestartHistory }
  /**
   * Final: the task succeeded, its policy forbids a restart, or it has failed too often on this
   * node.
   */
  | { readonly kind: "completed" | "failed"; readonly history: RestartHistory };

/**
 * Decides whether and when to restart a terminated container. The first restart is immediate. Later
 * ones wait 1 s, 2 s, 4 s and so on up to a minute, until a stable run resets the backoff.
 */
export function decideRestart(
  policy: TaskTemplate["restart"],
  history: RestartHistory,
  end: ContainerEnd,
): RestartDecision {
  const hasSucceeded = end.cause === "exited" && end.exitCode === 0;
  if (policy.condition !== "any" && hasSucceeded) return { kind: "completed", history };
  if (policy.condition === "none") return { kind: "failed", history: blameless(history, end) };

  const before = afterCalm(policy, history, end);
  const { maxAttempts } = policy;
  if (maxAttempts !== undefined && before.attempts >= maxAttempts) {
    return { kind: "failed", history };
  }
  const counted = { ...before, restarts: history.restarts + 1, attempts: before.attempts + 1 };
  if (isFreeKill(before, end)) {
    const next = { ...counted, killsInARow: before.killsInARow + 1 };
    return { kind: "restart", delayMs: policy.delayMs, history: next };
  }
  const isQuick = end.workedForMs < quickRunMs && end.cause !== "killed";
  const quickFailures = isQuick ? before.quickFailures + 1 : before.quickFailures;
  if (quickFailures > maxQuickFailures) return { kind: "failed", history };
  // Never retry a failed start immediately: it would fail the same way.
  const step =
    end.cause === "start_failed" ? Math.max(1, before.backOffSteps) : before.backOffSteps;
  return {
    kind: "restart",
    delayMs: Math.max(policy.delayMs, backOffMs(step)),
    history: { ...counted, quickFailures, backOffSteps: step + 1 },
  };
}

/**
 * Records the interruption of a task that is not restarted, so that its failure is not held against
 * it.
 */
function blameless(history: RestartHistory, { cause }: ContainerEnd): RestartHistory {
  if (cause !== "interrupted") return history;
  return { ...history, interruptions: history.interruptions + 1 };
}

function afterCalm(
  policy: TaskTemplate["restart"],
  history: RestartHistory,
  { workedForMs }: ContainerEnd,
): RestartHistory {
  const windowMs = policy.windowMs > 0 ? policy.windowMs : calmRunMs;
  const isCalm = workedForMs >= windowMs;
  const isQuick = !isCalm && workedForMs < quickRunMs;
  return {
    ...history,
    quickFailures: isQuick ? history.quickFailures : 0,
    backOffSteps: isCalm ? 0 : history.backOffSteps,
    // A working container is restarted after every external kill, since it is not at fault.
    killsInARow: isQuick ? history.killsInARow : 0,
    // Without a window, attempts accumulate over the task's lifetime.
    attempts: isCalm && policy.windowMs > 0 ? 0 : history.attempts,
  };
}

function isFreeKill(history: RestartHistory, end: ContainerEnd): boolean {
  const wasUp = end.workedForMs >= upMs || history.killsInARow === 0;
  return end.cause === "killed" && wasUp && history.killsInARow < maxFreeKills;
}

function backOffMs(step: number): number {
  return step === 0 ? 0 : backoffMs(step - 1, { initialMs: backOffFirstMs, maxMs: backOffMaxMs });
}
