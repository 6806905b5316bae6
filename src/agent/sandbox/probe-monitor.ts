// Runs the start hook and the probes of each container in a sandbox.

import { backoffMs, elapsedMs } from "../../lib/index.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import type { LifecycleSpec, ProbeSpec } from "../../model/spec/pods/lifecycle-spec.ts";
import { abortUnwanted } from "../abort-unwanted.ts";
import { firstProbeIntervalMs, type HealthProbeResult } from "../health/health.ts";
import type { RunCounters } from "../run-counters.ts";
import type { Container } from "../runtime/index.ts";
import { isSandbox } from "../runtime/sandbox.ts";
import {
  type ActionDependencies,
  type ActionTarget,
  findHookFailure,
  runAction,
} from "./run-action.ts";

const hookTimeoutMs = 600_000;
const engineRetryMs = 5_000;

/** The index is stored, so that a daemon restart repeats no hook and takes no pod out of service. */
const stages = ["hook", "startup", "started", "ready"] as const;

export type ProbeState = {
  readonly stage: (typeof stages)[number];
  /** When it last became ready, if it ever did. Wall clock. */
  readonly readySinceMs?: number;
  /** Why it is not ready. */
  readonly failure?: TaskFailure | undefined;
  /** Its readiness probe has reached the failure threshold. */
  readonly isFailing?: boolean;
  /** Set once the container has to be stopped. */
  readonly stop?: { readonly cause: TaskFailure; readonly graceMs?: number | undefined };
};

export type ProbeLookup = (containerId: string | undefined) => ProbeState | undefined;

export type ProbedContainer = ActionTarget & {
  readonly runKey: string;
  readonly startedAtMs: number;
  readonly lifecycle: LifecycleSpec;
};

type Options = ActionDependencies & {
  readonly runCounters: RunCounters;
  /** Awaited before a container is reported ready. */
  readonly beforeServing: (containerId: string) => Promise<void>;
  readonly onChange: () => void;
};

/** Returns the address at which the node reaches a pod, given the pod's containers. */
export function findProbeAddress(containers: readonly Container[]): string | undefined {
  const network = containers.find((each) => isSandbox(each) && each.network)?.network;
  return network && (network.address ?? "127.0.0.1");
}

export class ProbeMonitor implements AsyncDisposable {
  readonly #options: Options;
  readonly #probers = new Map<string, Prober>();

  constructor(options: Options) {
    this.#options = options;
  }

  readonly stateOf: ProbeLookup = (containerId = "") => this.#probers.get(containerId)?.state;

  /** Replaces the set of monitored containers. */
  watch(targets: readonly ProbedContainer[]): void {
    abortUnwanted(this.#probers, new Set(targets.map(({ id }) => id)));
    for (const target of targets) {
      if (!this.#probers.has(target.id))
        this.#probers.set(target.id, new Prober(this.#options, target));
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const probers = [...this.#probers.values()];
    this.watch([]);
    await Promise.all(probers.map(({ done }) => done));
  }
}

type Verdict = {
  /** Undefined if the probe passed. */
  readonly failure: TaskFailure | undefined;
  /** Whether enough results in a row agree. */
  readonly isDecisive: boolean;
};

/** Takes one container through the stages. */
class Prober {
  readonly abort = new AbortController();
  readonly done: Promise<void>;
  state: ProbeState;
  readonly #options: Options;
  readonly #target: ProbedContainer;

  constructor(options: Options, target: ProbedContainer) {
    this.#options = options;
    this.#target = target;
    const stage = this.#firstStageFrom(options.runCounters.get(target.runKey) ?? 0);
    this.state = { stage, ...(stage === "ready" && { readySinceMs: target.startedAtMs }) };
    // Rejects only when aborted.
    this.done = this.#run().catch(() => undefined);
  }

  /** Skips the stages for which the container defines nothing. */
  #firstStageFrom(index: number): ProbeState["stage"] {
    const { postStart, startup, readiness } = this.#target.lifecycle;
    const steps = [postStart, startup, readiness];
    return stages.find((_, i) => i >= index && steps[i] !== undefined) ?? "ready";
  }

  async #run(): Promise<void> {
    const { postStart, startup, readiness, liveness } = this.#target.lifecycle;
    const { signal } = this.abort;
    while (postStart && this.state.stage === "hook") {
      const limits = { timeoutMs: hookTimeoutMs, signal };
      const result = await runAction(this.#options, this.#target, postStart, limits);
      const cause = result && findHookFailure("post_start", this.#target.name, result);
      if (cause !== undefined) return this.#update({ stop: { cause } });
      await (result ? this.#advance() : this.#options.clock.sleep(engineRetryMs, { signal }));
    }
    if (startup && this.state.stage === "startup") await this.#awaitStartup(startup);
    await Promise.all([
      readiness && this.#followReadiness(readiness),
      liveness && this.#followLiveness(liveness),
    ]);
  }

  async #awaitStartup(probe: ProbeSpec): Promise<void> {
    for await (const { failure, isDecisive } of this.#poll("startup", probe)) {
      if (failure === undefined) return await this.#advance();
      if (isDecisive) return this.#requestStop(failure, probe);
      this.#explain(failure);
    }
  }

  async #followReadiness(probe: ProbeSpec): Promise<void> {
    for await (const { failure, isDecisive } of this.#poll("readiness", probe)) {
      const { stage, isFailing } = this.state;
      if (failure && isDecisive && !isFailing)
        this.#update({ stage: "started", failure, isFailing: true });
      else if (stage === "ready") continue;
      else if (failure) this.#explain(failure);
      else if (isDecisive) await this.#advance();
    }
  }

  async #followLiveness(probe: ProbeSpec): Promise<void> {
    for await (const { failure, isDecisive } of this.#poll("liveness", probe))
      if (failure && isDecisive) return this.#requestStop(failure, probe);
  }

  /**
   * Probes are more frequent until the first pass, so that traffic arrives early. The container
   * still gets `failureThreshold` full intervals.
   */
  async *#poll(kind: string, probe: ProbeSpec): AsyncGenerator<Verdict> {
    const { action, initialDelayMs, intervalMs, timeoutMs, successThreshold, failureThreshold } =
      probe;
    const { clock } = this.#options;
    const { signal } = this.abort;
    const ageMs = elapsedMs(this.#target.startedAtMs, clock.now());
    await clock.sleep(Math.max(0, initialDelayMs - ageMs), { signal });
    const failsFromMs = clock.monotonic() + failureThreshold * intervalMs;
    const backoff = { initialMs: firstProbeIntervalMs, maxMs: intervalMs };
    let [passes, failures, hasPassed] = [0, 0, false];
    for (let attempt = 0; ; attempt += 1) {
      const target = { ...this.#target, followsRedirects: this.#target.lifecycle.followsRedirects };
      const result = await runAction(this.#options, target, action, { timeoutMs, signal });
      if (result?.kind === "passed") {
        [passes, failures, hasPassed] = [passes + 1, 0, true];
        yield { failure: undefined, isDecisive: passes >= successThreshold };
      } else if (result !== undefined) {
        [passes, failures] = [0, failures + 1];
        const isDecisive = failures >= failureThreshold && clock.monotonic() >= failsFromMs;
        yield { failure: toProbeFailure(kind, this.#target.name, result), isDecisive };
      }
      await clock.sleep(hasPassed ? intervalMs : backoffMs(attempt, backoff), { signal });
    }
  }

  async #advance(): Promise<void> {
    const { beforeServing, clock } = this.#options;
    const stage = this.#firstStageFrom(stages.indexOf(this.state.stage) + 1);
    if (stage === "ready") await beforeServing(this.#target.id);
    this.#update({
      stage,
      failure: undefined,
      isFailing: false,
      ...(stage === "ready" && { readySinceMs: clock.now() }),
    });
  }

  /** Ignores a change of the output alone, which may hold a timestamp and would flood gossip. */
  #explain(failure: TaskFailure): void {
    const keyOf = ({ details }: TaskFailure) => `${details.exitCode} ${details.httpStatus}`;
    if (!this.state.failure || keyOf(this.state.failure) !== keyOf(failure))
      this.#update({ failure });
  }

  #requestStop(failure: TaskFailure, { graceMs }: ProbeSpec): void {
    this.#update({ stop: { cause: { ...failure, reason: "unhealthy" }, graceMs } });
  }

  #update(change: Partial<ProbeState>): void {
    this.abort.signal.throwIfAborted();
    this.state = { ...this.state, ...change };
    if (change.stage)
      this.#options.runCounters.set(this.#target.runKey, stages.indexOf(change.stage));
    if (change.stop) this.abort.abort();
    this.#options.onChange();
  }
}

function toProbeFailure(
  kind: string,
  container: string,
  { message: summary, details, output }: Extract<HealthProbeResult, { readonly kind: "failed" }>,
): TaskFailure {
  return {
    reason: "probe_failed",
    message: `The ${kind} probe of container ${container} failed: ${summary}`,
    details: { ...details, container, summary },
    ...(output && { output }),
  };
}
