// Runs the health checks of this node's containers and tracks their results.

import { codeOf, messageOf, withTimeout } from "../../lib/index.ts";
import type { HealthCheckSpec } from "../../model/spec/index.ts";
import type { Container, ContainerRuntime } from "../runtime/index.ts";
import {
  type ContainerHealth,
  healthOfImage,
  longestPauseMs,
  nextHealth,
  type ProbeResult,
  type Probes,
  probePauseMs,
  type Start,
  startingHealth,
  withStartGrace,
} from "./health.ts";
import { type PortTarget, PortWatch, type PortWatchOptions } from "./port-watch.ts";

const maxMessageLength = 500;

export type HealthTarget =
  | ProbeTarget
  | PortTarget
  /** A container that the engine checks with the image's HEALTHCHECK. */
  | (Start & {
      readonly containerId: string;
      readonly imageHealth: NonNullable<Container["imageHealth"]>;
    });

type ProbeTarget = Start & {
  readonly containerId: string;
  readonly spec: HealthCheckSpec;
  readonly endpoints: Container["endpoints"];
  /** The Host header of HTTP probes. */
  readonly host: string;
};

type Watch = {
  /** The latest target. Its host can change without a container restart. */
  target: ProbeTarget;
  readonly stopping: AbortController;
  readonly done: Promise<void>;
  health: ContainerHealth;
};

export type HealthMonitorOptions = PortWatchOptions & {
  readonly runtime: Pick<ContainerRuntime, "exec">;
  readonly probes: Probes;
};

/**
 * Runs an independent probe loop for each container, and also tracks the results of engine-run
 * checks.
 */
export class HealthMonitor implements AsyncDisposable {
  readonly #options: HealthMonitorOptions;
  readonly #watches = new Map<string, Watch>();
  readonly #ports: PortWatch;
  #ofImages: ReadonlyMap<string, ContainerHealth> = new Map();

  constructor(options: HealthMonitorOptions) {
    this.#options = options;
    this.#ports = new PortWatch(options);
  }

  /** Returns undefined for a container that is not monitored. */
  of(containerId: string): ContainerHealth | undefined {
    const checked = this.#watches.get(containerId)?.health ?? this.#ofImages.get(containerId);
    return checked ?? this.#ports.of(containerId);
  }

  /** Replaces the set of monitored containers. Existing probe loops keep running. */
  watch(targets: readonly HealthTarget[]): void {
    const wanted = new Map<string, ProbeTarget>();
    const ofImages = new Map<string, ContainerHealth>();
    this.#ports.watch(targets.filter((target) => "ports" in target));
    for (const target of targets) {
      if ("ports" in target) continue;
      const { containerId: id } = target;
      if ("spec" in target) {
        wanted.set(id, target);
        continue;
      }
      const before = this.#ofImages.get(id) ?? startingHealth;
      const now = this.#options.clock.now();
      const next = healthOfImage(target.imageHealth, before, now);
      ofImages.set(id, withStartGrace(before, next, target, now));
    }
    this.#ofImages = ofImages;
    for (const [id, { stopping }] of this.#watches) {
      if (wanted.has(id)) continue;
      stopping.abort();
      this.#watches.delete(id);
    }
    for (const [id, target] of wanted) {
      const known = this.#watches.get(id);
      if (known === undefined) this.#watches.set(id, this.#begin(target));
      else known.target = target;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const watches = [...this.#watches.values()];
    const ports = this.#ports[Symbol.asyncDispose]();
    this.watch([]);
    await Promise.all([...watches.map(({ done }) => done), ports]);
  }

  #begin(target: ProbeTarget): Watch {
    const stopping = new AbortController();
    const { promise, resolve } = Promise.withResolvers<void>();
    const watch: Watch = { target, stopping, done: promise, health: startingHealth };
    // Rejects only when aborted: a failed probe is a result.
    this.#run(watch)
      .catch(() => undefined)
      .finally(resolve);
    return watch;
  }

  async #run(watch: Watch): Promise<void> {
    const { stopping } = watch;
    const { clock, beforeServing, onChange } = this.#options;
    const { signal } = stopping;
    while (!signal.aborted) {
      const { target } = watch;
      const result = await this.#probe(target, signal);
      if (result?.kind === "passed" && watch.health.health !== "healthy") {
        await beforeServing?.(target.containerId);
      }
      if (signal.aborted) return;
      const before = watch.health;
      const times = { now: clock.now(), startedAtMs: target.startedAtMs };
      const next = result === undefined ? before : nextHealth(target.spec, before, result, times);
      watch.health = withStartGrace(before, next, target, times.now);
      const { health, isInStartGrace } = watch.health;
      if (health !== before.health || isInStartGrace !== before.isInStartGrace) onChange();
      const pauseMs = probePauseMs(target.spec, watch.health);
      const isStarting = health === "starting";
      const mostMs = isStarting
        ? longestPauseMs(target, target.spec.test.kind, times.now)
        : pauseMs;
      await clock.sleep(Math.min(pauseMs, mostMs), { signal });
    }
  }

  /**
   * Returns undefined if the engine is unreachable, because the container's health is then unknown.
   */
  async #probe(target: ProbeTarget, signal: AbortSignal): Promise<ProbeResult | undefined> {
    const { timeoutMs } = target.spec;
    try {
      return await withTimeout(this.#options.clock, { timeoutMs, signal }, (limited) =>
        this.#ask(target, limited),
      );
    } catch (error) {
      if (codeOf(error) === "engine_unreachable") return undefined;
      return failed(messageOf(error));
    }
  }

  async #ask(target: ProbeTarget, signal: AbortSignal): Promise<ProbeResult> {
    const { test } = target.spec;
    if (test.kind === "command") {
      const { exitCode, output } = await this.#options.runtime.exec(target.containerId, test.argv, {
        signal,
      });
      if (exitCode === 0) return { kind: "passed" };
      const message = `The command ended with exit code ${exitCode}. ${output}`;
      return {
        kind: "failed",
        message: oneLine(message),
        details: { exitCode },
        output: oneLine(output),
      };
    }
    const endpoint = target.endpoints.find((each) => each.target === test.port);
    if (endpoint === undefined) {
      return failed(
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

function failed(message: string): ProbeResult {
  return { kind: "failed", message: oneLine(message) };
}

function oneLine(text: string): string {
  return text.replace(/\s+/g, " ").trim().slice(0, maxMessageLength);
}
