// Runs `post_start` hooks and keeps a container out of service until they succeed.

import { codeOf, messageOf } from "../lib/index.ts";
import { formatHook } from "../model/reasons/failure.ts";
import type { FailureDetails } from "../model/reasons/schemas.ts";
import type { HookSpec } from "../model/spec/index.ts";
import { abortUnwanted } from "./abort-unwanted.ts";
import { type ContainerHealth, startingHealth } from "./health/health.ts";
import { describeHook, type HookDependencies, runHook, toHookFailure } from "./hooks.ts";
import { containerRunKey, pruneRunCounters, type RunCounters } from "./run-counters.ts";
import type { Container } from "./runtime/index.ts";

const timeoutMs = 600_000;
/**
 * Delay before a hook failure is reported. If the container has exited, that is detected first and
 * takes precedence.
 */
const failureDelayMs = 2_000;
/** Retry delay while the engine is unreachable. */
const retryMs = 5_000;

type StartHookRunnerOptions = HookDependencies & {
  /** The number of hooks that have succeeded, per container run. */
  readonly runCounters: RunCounters;
  readonly onChange: () => void;
};

type Attempt = { readonly abort: AbortController; failure?: { readonly error: unknown } };

/** Runs each container's hooks sequentially. A hook interrupted by a daemon restart runs again. */
export class StartHookRunner implements Disposable {
  readonly #options: StartHookRunnerOptions;
  readonly #attempts = new Map<string, Attempt>();
  #unready: ReadonlyMap<string, ContainerHealth> = new Map();

  constructor(options: StartHookRunnerOptions) {
    this.#options = options;
  }

  /** Returns undefined unless a hook was running or had failed at the last `watch`. */
  healthOf(containerId: string): ContainerHealth | undefined {
    return this.#unready.get(containerId);
  }

  watch(
    containers: readonly Container[],
    hooksOf: (container: Container) => readonly HookSpec[] | undefined,
  ): void {
    const { runCounters } = this.#options;
    pruneRunCounters(runCounters, containers);
    const unready = new Map<string, ContainerHealth>();
    const due = new Set<string>();
    for (const container of containers) {
      const { id, state } = container;
      const runKey = containerRunKey(container);
      const index = runCounters.get(runKey) ?? 0;
      const hook = hooksOf(container)?.[index];
      if (hook === undefined || state.kind !== "running") continue;
      due.add(runKey);
      if (!this.#attempts.has(runKey) && !state.isPaused)
        void this.#attempt(container, hook, index);
      unready.set(
        id,
        toHookHealth(describeHook("post_start", index, hook), this.#attempts.get(runKey)),
      );
    }
    this.#unready = unready;
    abortUnwanted(this.#attempts, due);
  }

  [Symbol.dispose](): void {
    abortUnwanted(this.#attempts, new Set());
  }

  /** Never rejects. */
  async #attempt(container: Container, hook: HookSpec, index: number): Promise<void> {
    const { runCounters, clock, onChange } = this.#options;
    const runKey = containerRunKey(container);
    const attempt: Attempt = { abort: new AbortController() };
    const { signal } = attempt.abort;
    this.#attempts.set(runKey, attempt);
    try {
      await runHook(this.#options, container.id, hook, { timeoutMs, signal });
      runCounters.set(runKey, index + 1);
    } catch (error) {
      const isEngineError = codeOf(error) === "engine_unreachable";
      await clock
        .sleep(isEngineError ? retryMs : failureDelayMs, { signal })
        .catch(() => undefined);
      if (!isEngineError) attempt.failure = { error };
    }
    if (signal.aborted) return;
    if (attempt.failure === undefined) this.#attempts.delete(runKey);
    onChange();
  }
}

function toHookHealth(details: FailureDetails, attempt: Attempt | undefined): ContainerHealth {
  const hook = formatHook(details);
  if (attempt?.failure === undefined) {
    return { ...startingHealth, reason: "hook_running", message: `Its ${hook} runs.`, details };
  }
  const { error } = attempt.failure;
  const failure = toHookFailure(details, error, `Its ${hook} failed: ${messageOf(error)}`);
  return { ...startingHealth, ...failure, health: "unhealthy", isPermanent: true };
}
