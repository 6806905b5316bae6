// Runs `post_start` hooks and keeps a container out of service until they succeed.

import { codeOf, messageOf } from "../lib/index.ts";
import { formatHook } from "../model/reasons/failure.ts";
import type { FailureDetails } from "../model/reasons/schemas.ts";
import type { HookSpec } from "../model/spec/index.ts";
import { type ContainerHealth, startingHealth } from "./health/health.ts";
import { type HookTools, hookDetails, hookFailure, runHook } from "./hooks.ts";
import { keepNotesOf, lifeOf, type Notes } from "./notes.ts";
import type { Container } from "./runtime/index.ts";

const timeoutMs = 600_000;
/**
 * Delay before a hook failure is reported. If the container has exited, that is detected first and
 * takes precedence.
 */
const doubtMs = 2_000;
/** Retry delay while the engine is unreachable. */
const retryMs = 5_000;

type StartHooksOptions = HookTools & {
  /** The number of hooks that have succeeded, per container run. */
  readonly notes: Notes;
  readonly onChange: () => void;
};

type Attempt = { readonly stopping: AbortController; failure?: { readonly error: unknown } };

/** Runs each container's hooks sequentially. A hook interrupted by a daemon restart runs again. */
export class StartHooks implements Disposable {
  readonly #options: StartHooksOptions;
  readonly #attempts = new Map<string, Attempt>();
  #unready: ReadonlyMap<string, ContainerHealth> = new Map();

  constructor(options: StartHooksOptions) {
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
    const { notes } = this.#options;
    keepNotesOf(notes, containers);
    const unready = new Map<string, ContainerHealth>();
    const due = new Set<string>();
    for (const container of containers) {
      const { id, state } = container;
      const life = lifeOf(container);
      const index = notes.get(life) ?? 0;
      const hook = hooksOf(container)?.[index];
      if (hook === undefined || state.kind !== "running") continue;
      due.add(life);
      if (!this.#attempts.has(life) && !state.isPaused) void this.#attempt(container, hook, index);
      unready.set(
        id,
        healthDuring(hookDetails("post_start", index, hook), this.#attempts.get(life)),
      );
    }
    this.#unready = unready;
    this.#keepOnly(due);
  }

  [Symbol.dispose](): void {
    this.#keepOnly(new Set());
  }

  #keepOnly(lives: ReadonlySet<string>): void {
    for (const [life, { stopping }] of this.#attempts) {
      if (lives.has(life)) continue;
      stopping.abort();
      this.#attempts.delete(life);
    }
  }

  /** Never rejects. */
  async #attempt(container: Container, hook: HookSpec, index: number): Promise<void> {
    const { notes, clock, onChange } = this.#options;
    const life = lifeOf(container);
    const attempt: Attempt = { stopping: new AbortController() };
    const { signal } = attempt.stopping;
    this.#attempts.set(life, attempt);
    try {
      await runHook(this.#options, container.id, hook, { timeoutMs, signal });
      notes.set(life, index + 1);
    } catch (error) {
      const isOfEngine = codeOf(error) === "engine_unreachable";
      await clock.sleep(isOfEngine ? retryMs : doubtMs, { signal }).catch(() => undefined);
      if (!isOfEngine) attempt.failure = { error };
    }
    if (signal.aborted) return;
    if (attempt.failure === undefined) this.#attempts.delete(life);
    onChange();
  }
}

function healthDuring(details: FailureDetails, attempt: Attempt | undefined): ContainerHealth {
  const hook = formatHook(details);
  if (attempt?.failure === undefined) {
    return { ...startingHealth, reason: "hook_running", message: `Its ${hook} runs.`, details };
  }
  const { error } = attempt.failure;
  const failure = hookFailure(details, error, `Its ${hook} failed: ${messageOf(error)}`);
  return { ...startingHealth, ...failure, health: "unhealthy", isForGood: true };
}
