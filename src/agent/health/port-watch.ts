// The default readiness check: waits until a container without a health check accepts TCP
// connections.

import { backoffMs, type Clock, withTimeout } from "../../lib/index.ts";
import type { Container } from "../runtime/index.ts";
import {
  type ContainerHealth,
  longestPauseMs,
  type Probes,
  type Start,
  startingHealth,
} from "./health.ts";

const firstPauseMs = 100;
const maxPauseMs = 1_000;
const timeoutMs = 1_000;
/**
 * How long to wait for the remaining ports once one is open. Some, such as FTP data ports, open
 * only on demand.
 */
const othersWithinMs = 10_000;

/** A container without a health check, and the ports to probe. */
export type PortTarget = Start & {
  readonly containerId: string;
  readonly ports: Container["endpoints"];
  /**
   * Whether it also has UDP ports. These cannot be probed, and may be the only ones that it serves.
   */
  readonly hasUdp: boolean;
};

type Watch = {
  readonly stopping: AbortController;
  readonly done: Promise<void>;
  health: ContainerHealth | undefined;
};

export type PortWatchOptions = {
  readonly probes: Pick<Probes, "tcp">;
  readonly clock: Clock;
  /**
   * Awaited before a container is reported ready, since clients may connect immediately afterwards.
   */
  readonly beforeServing?: (containerId: string, tried?: readonly number[]) => Promise<void>;
  readonly onChange: () => void;
};

/**
 * Probes ports until they accept connections, so that a starting container never replaces a serving
 * one. A port that was open once is not probed again.
 */
export class PortWatch implements AsyncDisposable {
  readonly #options: PortWatchOptions;
  readonly #watches = new Map<string, Watch>();
  /**
   * Containers started before this time are probably listening, so they are not marked as starting
   * until a probe fails.
   */
  readonly #sinceMs: number;

  constructor(options: PortWatchOptions) {
    this.#options = options;
    this.#sinceMs = options.clock.now();
  }

  /** Returns undefined if the container is not monitored or has no result yet. */
  of(containerId: string): ContainerHealth | undefined {
    return this.#watches.get(containerId)?.health;
  }

  /** Replaces the set of monitored containers. */
  watch(targets: readonly PortTarget[]): void {
    const wanted = new Set(targets.map(({ containerId }) => containerId));
    for (const [id, { stopping }] of this.#watches) {
      if (wanted.has(id)) continue;
      stopping.abort();
      this.#watches.delete(id);
    }
    for (const target of targets) {
      if (this.#watches.has(target.containerId)) continue;
      this.#watches.set(target.containerId, this.#begin(target));
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const watches = [...this.#watches.values()];
    this.watch([]);
    await Promise.all(watches.map(({ done }) => done));
  }

  #begin(target: PortTarget): Watch {
    const { promise: done, resolve } = Promise.withResolvers<void>();
    const isNew = target.startedAtMs >= this.#sinceMs;
    const health = isNew ? startingHealth : undefined;
    const watch: Watch = { stopping: new AbortController(), done, health };
    // Rejects only when aborted.
    this.#run(watch, target)
      .catch(() => undefined)
      .finally(resolve);
    return watch;
  }

  async #run(watch: Watch, target: PortTarget): Promise<void> {
    const { containerId, ports, hasUdp, startedAtMs } = target;
    const { clock, beforeServing, onChange } = this.#options;
    const { signal } = watch.stopping;
    // An older container, such as one adopted from the previous daemon, has had time to open its
    // other ports.
    const patienceMs = clock.now() - startedAtMs >= othersWithinMs ? 0 : othersWithinMs;
    let closed = ports;
    let firstAtMs = hasUdp ? clock.monotonic() : undefined;
    for (let retry = 0; ; retry += 1) {
      const before = closed.length;
      closed = await this.#closedOf(closed, signal);
      if (closed.length < before) firstAtMs ??= clock.monotonic();
      const isOver = firstAtMs !== undefined && clock.monotonic() - firstAtMs >= patienceMs;
      if (closed.length === 0 || isOver) break;
      const awaited = closed.map(({ target }) => target);
      const message = `It does not listen yet on port ${awaited.join(", ")}, or listens only on localhost inside the container.`;
      const isKnown = watch.health?.details?.ports?.join() === awaited.join();
      watch.health = {
        ...startingHealth,
        reason: "not_listening",
        message,
        details: { ports: awaited },
      };
      if (!isKnown) onChange();
      const pauseMs = backoffMs(retry, { initialMs: firstPauseMs, maxMs: maxPauseMs });
      await clock.sleep(Math.min(pauseMs, longestPauseMs(target, "tcp", clock.now())), { signal });
    }
    await beforeServing?.(
      containerId,
      ports.map((each) => each.target),
    );
    watch.health = { ...startingHealth, health: "none", healthySinceMs: clock.now() };
    onChange();
  }

  async #closedOf(
    ports: Container["endpoints"],
    signal: AbortSignal,
  ): Promise<Container["endpoints"]> {
    const { probes, clock } = this.#options;
    const results = await Promise.all(
      ports.map(({ address, port }) =>
        withTimeout(clock, { timeoutMs, signal }, (limited) =>
          probes.tcp({ address, port }, { signal: limited }),
        ).catch(() => undefined),
      ),
    );
    signal.throwIfAborted();
    return ports.filter((_, i) => results[i]?.kind !== "passed");
  }
}
