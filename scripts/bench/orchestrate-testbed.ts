// The interface and helpers that Skein and Swarm share in the `orchestrate` benchmark.

import { setTimeout as sleep } from "node:timers/promises";
import type { TestHosts } from "../../test/e2e/test-hosts.ts";
import { UnableToRun } from "./errors.ts";
import { callEngine, type EngineWatch } from "./orchestrate-engines.ts";

export const hostNumbers = [1, 2, 3] as const;

export type BenchService = {
  readonly replicas: number;
  readonly version: "1" | "2";
  /** The update's `monitor` period. Updates go one at a time, start-first, without delay. */
  readonly monitorSeconds?: number;
  /** Use the orchestrator's default update settings instead. */
  readonly isUpdatedByDefaults?: boolean;
  /** Skein only: the port to publish on every node. */
  readonly published?: number;
  /** Skein only: each container fails after this long. */
  readonly crashAfterSeconds?: number;
  /** A host to exclude from placement. */
  readonly without?: number;
  /** `none` restarts an exited container immediately. Otherwise the default applies. */
  readonly restartDelay?: "none";
};

/** An orchestrator on the test hosts, with at most one service. */
export type Orchestrator = {
  readonly name: "ours" | "swarm";
  /** Runs the user-facing command on host 1, and resolves when it returns. */
  create(spec: BenchService): Promise<void>;
  /** Updates the service to another version. */
  update(spec: BenchService): Promise<void>;
  remove(): Promise<void>;
  /** Scales through a host's API, and resolves when the change is accepted. */
  scale(host: number, replicas: number, signal: AbortSignal): Promise<void>;
  leader(): Promise<number>;
  /** Throws unless every host is a healthy, voting member. */
  assertHealthy(): Promise<void>;
  /** Starts the orchestrator on a host after a power loss. */
  boot(host: number): Promise<void>;
};

export type OrchestrateTestbed = {
  readonly hosts: TestHosts;
  readonly watch: EngineWatch;
  readonly ours: Orchestrator;
  readonly swarm: Orchestrator;
  readonly rounds: number;
  /** The idle time before each measurement. */
  readonly seconds: number;
  readonly signal: AbortSignal;
  readonly log: (line: string) => void;
};

const pollMs = 200;
const healthyLimitMs = 120_000;
const emptyLimitMs = 120_000;

/** Retries until `attempt` succeeds or the time limit passes. */
export async function retryUntilSuccess(
  what: string,
  attempt: () => Promise<void>,
  options: { readonly limitMs?: number; readonly signal: AbortSignal },
): Promise<void> {
  const { limitMs = healthyLimitMs, signal } = options;
  const deadline = performance.now() + limitMs;
  for (;;) {
    try {
      await attempt();
      return;
    } catch (error) {
      signal.throwIfAborted();
      if (performance.now() > deadline) {
        throw new UnableToRun(`${what}: ${error instanceof Error ? error.message : error}`);
      }
    }
    await sleep(pollMs, undefined, { signal });
  }
}

/** Waits until both clusters are healthy and no container is left, then idles. */
export async function untilQuiet({ hosts, ours, swarm, seconds, signal }: OrchestrateTestbed) {
  for (const side of [ours, swarm]) {
    await retryUntilSuccess(`${side.name} is not healthy`, () => side.assertHealthy(), { signal });
  }
  const attempt = async () => {
    for (const host of hostNumbers) {
      const path = "/containers/json?all=1";
      const left = await callEngine<readonly unknown[]>(hosts.engineSocket(host), { path });
      if (left.length > 0) throw new Error(`${left.length} containers are left on m${host}`);
    }
  };
  await retryUntilSuccess("Containers remain on the hosts", attempt, {
    limitMs: emptyLimitMs,
    signal,
  });
  await sleep(seconds * 1_000, undefined, { signal });
}

/** Creates a service, runs the measurement and removes the service. */
export async function withService<T>(
  testbed: OrchestrateTestbed,
  { side, spec }: { readonly side: Orchestrator; readonly spec: BenchService },
  measure: (fromMs: number) => Promise<T>,
): Promise<T> {
  await untilQuiet(testbed);
  const fromMs = Date.now();
  await side.create(spec);
  await testbed.watch.until(() => testbed.watch.running.length === spec.replicas, {
    what: `${spec.replicas} containers of ${side.name}`,
    limitMs: 120_000,
    signal: testbed.signal,
  });
  const measured = await measure(fromMs);
  await side.remove();
  return measured;
}
