// Runs one seed of the gossip simulation.

import { seededRandom } from "../../src/lib/index.ts";
import { Trace } from "../raft/trace.ts";
import { failedWithinMs, GossipChecker } from "./checker.ts";
import { GossipCluster } from "./cluster.ts";
import { GossipNemesis } from "./nemesis.ts";
import { drawGossipSwarm, type GossipSwarmConfig } from "./swarm.ts";

export type GossipRun = {
  readonly nodes: number;
  /** Simulated seconds. */
  readonly seconds: number;
  readonly requests: number;
  /** Frames sent on streams. */
  readonly frames: number;
  readonly publications: number;
  readonly changes: number;
  readonly faultCount: number;
  /** Time from healing until all views converged. */
  readonly healedMs: number;
};

/** How long converged views must stay unchanged. */
const stableMs = 5_000;
/** Enough for all fetch attempts, but not for anti-entropy at its usual interval. */
const repairMs = 15_000;
const settleMs = 15_000;

/**
 * Starts a cluster, injects faults, heals them, and requires all views to converge on the true
 * state. The seed determines everything.
 * @throws if an invariant is violated.
 */
export async function runGossipWorld({
  seed,
  print,
}: {
  readonly seed: number;
  readonly print?: (line: string) => void;
}): Promise<GossipRun> {
  const random = seededRandom(seed);
  const swarm = drawGossipSwarm(random);
  const clusterRef: { cluster?: GossipCluster } = {};
  const trace = new Trace({
    now: () => clusterRef.cluster?.queue.now ?? 0,
    ...(print === undefined ? {} : { print }),
  });
  const traceLine = (text: () => string) => trace.line(text);
  traceLine(() => `seed ${seed}: ${JSON.stringify(swarm)}`);
  const checkerRef: { checker?: GossipChecker } = {};
  const cluster = new GossipCluster({
    ...swarm,
    random,
    trace: traceLine,
    onStart: (node, gossip) => checkerRef.checker?.watch(node, gossip),
  });
  clusterRef.cluster = cluster;
  const checker = new GossipChecker(cluster, { swarm, trace: traceLine });
  checkerRef.checker = checker;
  const nemesis = new GossipNemesis({ cluster, checker, swarm, random, trace: traceLine });

  const nodes = Array.from({ length: swarm.nodes }, (_, at) => cluster.admit(`n${at}`));
  for (const node of nodes) cluster.queue.after(random.next() * 500, () => cluster.start(node));
  await cluster.advanceTo(500);
  await awaitConvergence(cluster, checker, {
    withinMs: settleMs + convergenceDeadlineMs(swarm),
    phase: "after startup",
  });
  nemesis.start();
  await cluster.advanceTo(cluster.queue.now + swarm.faultsMs);
  nemesis.stop();
  // Probes sent during the faults may still time out and raise a suspicion.
  await cluster.advanceTo(cluster.queue.now + inFlightMs(swarm));
  const withinMs = convergenceDeadlineMs(swarm);
  const healedMs = await awaitConvergence(cluster, checker, { withinMs, phase: "after healing" });
  traceLine(() => `views converged ${healedMs} ms after healing`);
  await assertStaysConverged(cluster, checker);
  await assertRepairsLostDeltas(cluster, checker, swarm);
  const { requests, frames, publications } = cluster.network.sent;
  return {
    nodes: cluster.nodes.size,
    seconds: Math.round(cluster.queue.now / 1_000),
    requests,
    frames,
    publications,
    changes: checker.changes,
    faultCount: nemesis.faultCount,
    healedMs,
  };
}

/**
 * Returns the convergence deadline. Redialling takes up to 15 s, and then the remaining failures
 * must be detected. Anti-entropy doubles the reach of a lost update in each round.
 */
function convergenceDeadlineMs(swarm: GossipSwarmConfig): number {
  const rounds = 3 + 2 * Math.ceil(Math.log2(swarm.nodes));
  return 15_000 + 2 * failedWithinMs(swarm) + rounds * 1.25 * swarm.timing.syncIntervalMs;
}

function inFlightMs({ timing }: GossipSwarmConfig): number {
  const { silenceMs, pingIntervalMs, pingTimeoutMs, indirectTimeoutMs } = timing;
  return silenceMs + 2 * pingIntervalMs + pingTimeoutMs + indirectTimeoutMs;
}

async function awaitConvergence(
  cluster: GossipCluster,
  checker: GossipChecker,
  { withinMs, phase }: { readonly withinMs: number; readonly phase: string },
): Promise<number> {
  const tookMs = await cluster.until(withinMs, () => checker.findDivergence() === undefined);
  if (tookMs !== undefined) return tookMs;
  throw new Error(`views differ ${withinMs} ms ${phase}: ${checker.findDivergence()}`);
}

async function assertStaysConverged(cluster: GossipCluster, checker: GossipChecker): Promise<void> {
  for (let passedMs = 0; passedMs < stableMs; passedMs += 500) {
    await cluster.advanceTo(cluster.queue.now + 500);
    const difference = checker.findDivergence();
    if (difference !== undefined) throw new Error(`views differ again: ${difference}`);
  }
}

async function assertRepairsLostDeltas(
  cluster: GossipCluster,
  checker: GossipChecker,
  swarm: GossipSwarmConfig,
): Promise<void> {
  const node = cluster.running.find(({ id }) => cluster.admitted.has(id));
  if (node === undefined) return;
  for (let time = 0; time < 2; time += 1) {
    cluster.publishLost(node);
    cluster.publish(node);
    await awaitConvergence(cluster, checker, { withinMs: repairMs, phase: "after a lost delta" });
  }
  // Without a next delta only anti-entropy helps, which takes long to simulate if it is rare.
  if (swarm.timing.syncIntervalMs > 5_000) return;
  cluster.publishLost(node);
  const withinMs = convergenceDeadlineMs(swarm);
  await awaitConvergence(cluster, checker, { withinMs, phase: "after losing the last delta" });
}
