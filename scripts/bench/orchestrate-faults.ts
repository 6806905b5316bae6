// Measures how quickly Skein and Swarm recover from the loss of a node or the leader.

import { setTimeout as sleep } from "node:timers/promises";
import { UnableToRun } from "./errors.ts";
import { formatLatest } from "./orchestrate-loads.ts";
import {
  type BenchService,
  hostNumbers,
  type OrchestrateTestbed,
  type Orchestrator,
  retryUntilSuccess,
  withService,
} from "./orchestrate-testbed.ts";
import { type Case, toCase } from "./report.ts";

/** Not slower than Swarm. */
const target = 1;
/** The tasks of a lost node must be replaced in half of Swarm's time. */
const replacementTarget = 2;
const limitMs = 120_000;
const lossReplicas = 6;
const leaderLossReplicas = 4;
/** The retry interval of the change, which alternates between the survivors. */
const tryEveryMs = 250;
const tryLimitMs = 10_000;
/** Randomizes the phase of a loss relative to the orchestrators' timers. */
const jitterMs = 500;

/** Measures from a non-leader's power loss until all replicas run elsewhere. */
export async function measurePowerLoss(testbed: OrchestrateTestbed): Promise<readonly Case[]> {
  const peer: number[] = [];
  const ours: number[] = [];
  for (let round = 1; round <= testbed.rounds; round += 1) {
    ours.push(await loseHost(testbed, testbed.ours));
    peer.push(await loseHost(testbed, testbed.swarm));
    testbed.log(`power loss, round ${round}: ${formatLatest({ peer, ours })}`);
  }
  const name = "power loss of a node to all running elsewhere";
  const common = { unit: "ms", better: "less", peerName: "swarm" } as const;
  return [toCase({ ...common, name, ours, peer, bar: replacementTarget })];
}

async function loseHost(testbed: OrchestrateTestbed, side: Orchestrator): Promise<number> {
  const { watch, signal } = testbed;
  const spec: BenchService = { replicas: lossReplicas, version: "1" };
  return await withService(testbed, { side, spec }, async () => {
    const leader = await side.leader();
    const victim = hostNumbers.find((host) => host !== leader) ?? 1;
    await sleep(testbed.seconds * 1_000 + Math.random() * jitterMs, undefined, { signal });
    const lostAtMs = Date.now();
    await losePower(testbed, victim);
    const what = `${side.name} has replaced the tasks of m${victim}`;
    await watch.until(() => watch.running.length === lossReplicas, { what, limitMs, signal });
    const tookMs = watch.lastStartAtMs - lostAtMs;
    testbed.log(`${side.name} replaced the tasks of m${victim} after ${Math.round(tookMs)} ms`);
    await restorePower(testbed, victim);
    return tookMs;
  });
}

/** Measures from the leader's power loss until a survivor accepts a change and acts on it. */
export async function measureLeaderLoss(testbed: OrchestrateTestbed): Promise<readonly Case[]> {
  const accepted: { peer: number[]; ours: number[] } = { peer: [], ours: [] };
  const running: { peer: number[]; ours: number[] } = { peer: [], ours: [] };
  for (let round = 1; round <= testbed.rounds; round += 1) {
    for (const [key, side] of [["peer", testbed.swarm] as const, ["ours", testbed.ours] as const]) {
      const took = await loseLeader(testbed, side);
      accepted[key].push(took.acceptedMs);
      running[key].push(took.runningMs);
    }
    testbed.log(`leader loss, round ${round}, accepted: ${formatLatest(accepted)}`);
    testbed.log(`leader loss, round ${round}, running: ${formatLatest(running)}`);
  }
  const common = { unit: "ms", better: "less", peerName: "swarm", bar: target } as const;
  return [
    toCase({ ...common, name: "power loss of the leader to next change", ...accepted }),
    toCase({ ...common, name: "power loss of the leader to new replica", ...running }),
  ];
}

async function loseLeader(testbed: OrchestrateTestbed, side: Orchestrator) {
  const { watch, signal } = testbed;
  const leader = await side.leader();
  const survivors = hostNumbers.filter((host) => host !== leader);
  const replicas = leaderLossReplicas;
  // Keep the service off the leader, so that the only later start is the new replica.
  const spec: BenchService = { replicas, version: "1", without: leader };
  return await withService(testbed, { side, spec }, async () => {
    if ((await side.leader()) !== leader) throw new UnableToRun("The leader changed unexpectedly.");
    await sleep(testbed.seconds * 1_000 + Math.random() * jitterMs, undefined, { signal });
    const lostAtMs = Date.now();
    await losePower(testbed, leader);
    await untilAccepted({ side, survivors, replicas: replicas + 1, signal });
    const acceptedMs = Date.now() - lostAtMs;
    const what = `${side.name} has started the new replica`;
    await watch.until(() => watch.running.length === replicas + 1, { what, limitMs, signal });
    const runningMs = watch.lastStartAtMs - lostAtMs;
    await restorePower(testbed, leader);
    return { acceptedMs, runningMs };
  });
}

/** Attempts overlap, because a survivor may let one hang. */
async function untilAccepted(options: {
  readonly side: Orchestrator;
  readonly survivors: readonly number[];
  readonly replicas: number;
  readonly signal: AbortSignal;
}): Promise<void> {
  const { side, survivors, replicas, signal } = options;
  const accepted = new AbortController();
  const attempts: Promise<void>[] = [];
  const deadline = performance.now() + limitMs;
  for (let i = 0; !accepted.signal.aborted; i += 1) {
    signal.throwIfAborted();
    if (performance.now() > deadline) throw new UnableToRun(`${side.name} accepts no change.`);
    const host = survivors[i % survivors.length] ?? 1;
    const limits = [signal, accepted.signal, AbortSignal.timeout(tryLimitMs)];
    const attempt = side.scale(host, replicas, AbortSignal.any(limits)).then(
      () => accepted.abort(),
      () => undefined,
    );
    attempts.push(attempt);
    const pause = sleep(tryEveryMs, undefined, { signal: accepted.signal }).catch(() => undefined);
    await pause;
  }
  await Promise.all(attempts);
}

async function losePower({ hosts, watch }: OrchestrateTestbed, host: number): Promise<void> {
  await hosts.kill(host);
  watch.forget(host);
}

async function restorePower(testbed: OrchestrateTestbed, host: number): Promise<void> {
  const { hosts, watch, ours, swarm, signal } = testbed;
  await hosts.start(host);
  await watch.follow(host);
  for (const side of [ours, swarm]) await side.boot(host);
  for (const side of [ours, swarm]) {
    await retryUntilSuccess(`${side.name} did not recover`, () => side.assertHealthy(), { signal });
  }
}
