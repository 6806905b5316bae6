// Runs the health checks of this node's containers and tracks their results.

import { quoteErrorLines } from "../../lib/error-lines.ts";
import { codeOf, elapsedMs, messageOf, withTimeout } from "../../lib/index.ts";
import type { HealthCheckSpec } from "../../model/spec/index.ts";
import { abortUnwanted } from "../abort-unwanted.ts";
import type { Container, ContainerRuntime } from "../runtime/index.ts";
import {
  applyImageHealth,
  applyProbeResult,
  type ContainerHealth,
  firstProbeHoldMs,
  type HealthProbeResult,
  maxProbeDelayMs,
  type Probes,
  probeDelayMs,
  type StartTiming,
  startingHealth,
  withStartGrace,
} from "./health.ts";
import {
  PortReadinessMonitor,
  type PortReadinessOptions,
  type PortTarget,
} from "./port-readiness.ts";

const maxMessageLength = 500;
/** Cheap, since it only reads the result of the last socket scan. */
const portPollMs = 25;

export type HealthTarget =
  | ProbeTarget
  | PortTarget
  /** A container that the engine checks with the image's HEALTHCHECK. */
  | (StartTiming & {
      readonly containerId: string;
      readonly imageHealth: NonNullable<Container["imageHealth"]>;
    });

type ProbeTarget = StartTiming & {
  readonly containerId: string;
  readonly spec: HealthCheckSpec;
  readonly endpoints: Container["endpoints"];
  /** The Host header of HTTP probes. */
  readonly host: string;
};

type ProbeLoop = {
  /** The latest target. Its host can change without a container restart. */
  target: ProbeTarget;
  readonly abort: AbortController;
  readonly done: Promise<void>;
  health: ContainerHealth;
};

export type HealthMonitorOptions = PortReadinessOptions & {
  readonly runtime: Pick<ContainerRuntime, "exec" | "pauses">;
  readonly probes: Probes;
  /** Whether a container declares a TCP port, and does not listen on any port yet. */
  readonly isYetToListen?: (containerId: string) => boolean;
};

/**
 * Runs an independent probe loop for each container, and also tracks the results of engine-run
 * checks.
 */
export class HealthMonitor implements AsyncDisposable {
  readonly #options: HealthMonitorOptions;
  readonly #loops = new Map<string, ProbeLoop>();
  readonly #ports: PortReadinessMonitor;
  #imageHealth: ReadonlyMap<string, ContainerHealth> = new Map();

  constructor(options: HealthMonitorOptions) {
    this.#options = options;
    this.#ports = new PortReadinessMonitor(options);
  }

  /** Returns undefined for a container that is not monitored. */
  healthOf(containerId: string): ContainerHealth | undefined {
    const checked = this.#loops.get(containerId)?.health ?? this.#imageHealth.get(containerId);
    return checked ?? this.#ports.healthOf(containerId);
  }

  /** Replaces the set of monitored containers. Existing probe loops keep running. */
  watch(targets: readonly HealthTarget[]): void {
    const probeTargets = new Map<string, ProbeTarget>();
    const imageHealth = new Map<string, ContainerHealth>();
    this.#ports.watch(targets.filter((target) => "ports" in target));
    for (const target of targets) {
      if ("ports" in target) continue;
      const { containerId: id } = target;
      if ("spec" in target) {
        probeTargets.set(id, target);
        continue;
      }
      const before = this.#imageHealth.get(id) ?? startingHealth;
      const now = this.#options.clock.now();
      const { isInconclusive } = target.imageHealth;
      const next = isInconclusive ? before : applyImageHealth(target.imageHealth, before, now);
      imageHealth.set(id, withStartGrace(before, next, target, now));
    }
    this.#imageHealth = imageHealth;
    abortUnwanted(this.#loops, probeTargets);
    for (const [id, target] of probeTargets) {
      const known = this.#loops.get(id);
      if (known === undefined) this.#loops.set(id, this.#startLoop(target));
      else known.target = target;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const loops = [...this.#loops.values()];
    const ports = this.#ports[Symbol.asyncDispose]();
    this.watch([]);
    await Promise.all([...loops.map(({ done }) => done), ports]);
  }

  #startLoop(target: ProbeTarget): ProbeLoop {
    const abort = new AbortController();
    const { promise, resolve } = Promise.withResolvers<void>();
    const loop: ProbeLoop = { target, abort, done: promise, health: startingHealth };
    // Rejects only when aborted: a failed probe is a result.
    this.#run(loop)
      .catch(() => undefined)
      .finally(resolve);
    return loop;
  }

  async #run(loop: ProbeLoop): Promise<void> {
    const { abort } = loop;
    const { clock, beforeServing, onChange } = this.#options;
    const { signal } = abort;
    const holdMs = firstProbeHoldMs(loop.target.spec);
    const remainingMs = holdMs - elapsedMs(loop.target.startedAtMs, clock.now());
    if (remainingMs > 0) await this.#waitForPort(loop.target.containerId, remainingMs, signal);
    while (!signal.aborted) {
      const { target } = loop;
      const result = await ignorePausedFailure(this.#options, () => this.#probe(target, signal));
      if (result?.kind === "passed" && loop.health.health !== "healthy") {
        await beforeServing?.(target.containerId);
      }
      if (signal.aborted) return;
      const before = loop.health;
      const times = { now: clock.now(), startedAtMs: target.startedAtMs };
      const next =
        result === undefined ? before : applyProbeResult(target.spec, before, result, times);
      loop.health = withStartGrace(before, next, target, times.now);
      const { health, isInStartGrace } = loop.health;
      if (health !== before.health || isInStartGrace !== before.isInStartGrace) onChange();
      const delayMs = probeDelayMs(target.spec, loop.health);
      const isStarting = health === "starting";
      const maxDelayMs = isStarting
        ? maxProbeDelayMs(target, target.spec.test.kind, times.now)
        : delayMs;
      await clock.sleep(Math.min(delayMs, maxDelayMs), { signal });
    }
  }

  async #waitForPort(containerId: string, timeoutMs: number, signal: AbortSignal): Promise<void> {
    const { clock, isYetToListen } = this.#options;
    const deadlineMs = clock.monotonic() + timeoutMs;
    while (isYetToListen?.(containerId) && clock.monotonic() < deadlineMs) {
      await clock.sleep(portPollMs, { signal });
    }
  }

  /**
   * Returns undefined if the engine is unreachable, because the container's health is then unknown.
   */
  async #probe(target: ProbeTarget, signal: AbortSignal): Promise<HealthProbeResult | undefined> {
    const { timeoutMs } = target.spec;
    try {
      return await withTimeout(this.#options.clock, { timeoutMs, signal }, (deadlineSignal) =>
        this.#runCheck(target, deadlineSignal),
      );
    } catch (error) {
      if (codeOf(error) === "engine_unreachable") return undefined;
      return toFailedProbe(messageOf(error));
    }
  }

  async #runCheck(target: ProbeTarget, signal: AbortSignal): Promise<HealthProbeResult> {
    const { test } = target.spec;
    if (test.kind === "command") {
      const { runtime } = this.#options;
      return toCommandResult(await runtime.exec(target.containerId, test.argv, { signal }));
    }
    const endpoint = target.endpoints.find((each) => each.target === test.port);
    if (endpoint === undefined) {
      return toFailedProbe(
        `Health check port ${test.port} is not exposed. Add it to "expose" in the Compose file.`,
      );
    }
    const { address, port } = endpoint;
    return test.kind === "http"
      ? await this.#options.probes.http(
          { address, port, path: test.path, host: target.host },
          { signal },
        )
      : await this.#options.probes.tcp({ address, port }, { signal });
  }
}

/** Returns undefined in place of a failure that the pause of a backup may have caused. */
export async function ignorePausedFailure(
  { runtime, clock }: Pick<HealthMonitorOptions, "runtime" | "clock">,
  probe: () => Promise<HealthProbeResult | undefined>,
): Promise<HealthProbeResult | undefined> {
  const startMs = clock.now();
  const result = await probe();
  const wasPaused = result?.kind === "failed" && runtime.pauses?.overlaps(startMs, clock.now());
  return wasPaused ? undefined : result;
}

export function toCommandResult({
  exitCode,
  output,
}: Awaited<ReturnType<ContainerRuntime["exec"]>>): HealthProbeResult {
  if (exitCode === 0) return { kind: "passed" };
  const summary = `The command ended with exit code ${exitCode}. `;
  const room = maxMessageLength - summary.length;
  const quoted = output.length > room ? quoteErrorLines(output.split("\n"), room) : output;
  return {
    kind: "failed",
    message: toSingleLine(summary + quoted),
    details: { exitCode },
    output: toSingleLine(quoted),
  };
}

export function toFailedProbe(message: string): HealthProbeResult {
  return { kind: "failed", message: toSingleLine(message) };
}

function toSingleLine(text: string): string {
  return text.replace(/\s+/g, " ").trim().slice(0, maxMessageLength);
}
