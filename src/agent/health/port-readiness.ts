// The default readiness check: waits until a container without a health check accepts TCP
// connections.

import { backoffMs, type Clock, withTimeout } from "../../lib/index.ts";
import { abortUnwanted } from "../abort-unwanted.ts";
import type { Container } from "../runtime/index.ts";
import {
  type ContainerHealth,
  maxProbeDelayMs,
  type Probes,
  type StartTiming,
  startingHealth,
} from "./health.ts";

const initialDelayMs = 100;
const maxDelayMs = 1_000;
const timeoutMs = 1_000;
/**
 * How long to wait for the remaining ports once one is open. Some, such as FTP data ports, open
 * only on demand.
 */
const remainingPortsGraceMs = 10_000;

/** A container without a health check, and the ports to probe. */
export type PortTarget = StartTiming & {
  readonly containerId: string;
  readonly ports: Container["endpoints"];
  /**
   * Whether it also has UDP ports. These cannot be probed, and may be the only ones that it serves.
   */
  readonly hasUdp: boolean;
  /** Only an Ingress or HTTPRoute names these ports. It is deployed separately, and may be wrong. */
  readonly isOnlyRouted?: boolean;
};

/** Tells whether a container or a route is at fault for closed ports. */
export type ClosedPortEvidence = {
  readonly isServedByPredecessor: boolean;
  readonly listensElsewhere: boolean;
};

type ProbeLoop = {
  readonly abort: AbortController;
  readonly done: Promise<void>;
  health: ContainerHealth | undefined;
};

export type PortReadinessOptions = {
  readonly probes: Pick<Probes, "tcp">;
  readonly clock: Clock;
  /**
   * Awaited before a container is reported ready, since clients may connect immediately afterwards.
   */
  readonly beforeServing?: (containerId: string, probedPorts?: readonly number[]) => Promise<void>;
  readonly examineClosedPorts?: (
    containerId: string,
    ports: readonly number[],
  ) => ClosedPortEvidence | undefined;
  readonly onChange: () => void;
};

/**
 * Probes ports until they accept connections, so that a starting container never replaces a serving
 * one. A port that was open once is not probed again.
 */
export class PortReadinessMonitor implements AsyncDisposable {
  readonly #options: PortReadinessOptions;
  readonly #loops = new Map<string, ProbeLoop>();
  /**
   * Containers started before this time are probably listening, so they are not marked as starting
   * until a probe fails.
   */
  readonly #createdAtMs: number;

  constructor(options: PortReadinessOptions) {
    this.#options = options;
    this.#createdAtMs = options.clock.now();
  }

  /** Returns undefined if the container is not monitored or has no result yet. */
  healthOf(containerId: string): ContainerHealth | undefined {
    return this.#loops.get(containerId)?.health;
  }

  /** Replaces the set of monitored containers. */
  watch(targets: readonly PortTarget[]): void {
    abortUnwanted(this.#loops, new Set(targets.map(({ containerId }) => containerId)));
    for (const target of targets) {
      if (this.#loops.has(target.containerId)) continue;
      this.#loops.set(target.containerId, this.#startLoop(target));
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const loops = [...this.#loops.values()];
    this.watch([]);
    await Promise.all(loops.map(({ done }) => done));
  }

  #startLoop(target: PortTarget): ProbeLoop {
    const { promise: done, resolve } = Promise.withResolvers<void>();
    const isNew = target.startedAtMs >= this.#createdAtMs;
    const health = isNew ? startingHealth : undefined;
    const loop: ProbeLoop = { abort: new AbortController(), done, health };
    // Rejects only when aborted.
    this.#run(loop, target)
      .catch(() => undefined)
      .finally(resolve);
    return loop;
  }

  async #run(loop: ProbeLoop, target: PortTarget): Promise<void> {
    const { containerId, ports, hasUdp, startedAtMs } = target;
    const { clock, beforeServing, examineClosedPorts, onChange } = this.#options;
    const { signal } = loop.abort;
    // An older container, such as one adopted from the previous daemon, has had time to open its
    // other ports.
    const graceMs = clock.now() - startedAtMs >= remainingPortsGraceMs ? 0 : remainingPortsGraceMs;
    let closed = ports;
    let firstOpenAtMs = hasUdp ? clock.monotonic() : undefined;
    for (let retry = 0; ; retry += 1) {
      const before = closed.length;
      closed = await this.#findClosedPorts(closed, signal);
      if (closed.length < before) firstOpenAtMs ??= clock.monotonic();
      const awaited = closed.map(({ target }) => target);
      const evidence = target.isOnlyRouted ? examineClosedPorts?.(containerId, awaited) : undefined;
      // Unless the route works today, it must not keep the container from its other clients.
      if (evidence !== undefined && !evidence.isServedByPredecessor) {
        const isAdopted = startedAtMs < this.#createdAtMs;
        if (isAdopted) break;
        if (evidence.listensElsewhere) firstOpenAtMs ??= clock.monotonic();
      }
      const isGraceOver =
        firstOpenAtMs !== undefined && clock.monotonic() - firstOpenAtMs >= graceMs;
      if (closed.length === 0 || isGraceOver) break;
      const message = `It does not listen yet on port ${awaited.join(", ")}, or listens only on localhost inside the container.`;
      const isKnown = loop.health?.details?.ports?.join() === awaited.join();
      loop.health = {
        ...startingHealth,
        reason: "not_listening",
        message,
        details: { ports: awaited },
      };
      if (!isKnown) onChange();
      const delayMs = backoffMs(retry, { initialMs: initialDelayMs, maxMs: maxDelayMs });
      await clock.sleep(Math.min(delayMs, maxProbeDelayMs(target, "tcp", clock.now())), { signal });
    }
    await beforeServing?.(
      containerId,
      ports.map((each) => each.target),
    );
    loop.health = { ...startingHealth, health: "none", healthySinceMs: clock.now() };
    onChange();
  }

  async #findClosedPorts(
    ports: Container["endpoints"],
    signal: AbortSignal,
  ): Promise<Container["endpoints"]> {
    const { probes, clock } = this.#options;
    const results = await Promise.all(
      ports.map(({ address, port }) =>
        withTimeout(clock, { timeoutMs, signal }, (deadlineSignal) =>
          probes.tcp({ address, port }, { signal: deadlineSignal }),
        ).catch(() => undefined),
      ),
    );
    signal.throwIfAborted();
    return ports.filter((_, i) => results[i]?.kind !== "passed");
  }
}
