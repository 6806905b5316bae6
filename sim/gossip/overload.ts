// Runs one seed of the overload simulation: nodes lack CPU time for two minutes, and must recover.

import { gossipTimings } from "../../src/gossip/index.ts";
import { type Random, randomBelow, seededRandom } from "../../src/lib/index.ts";
import { Trace } from "../raft/trace.ts";
import { failedWithinMs } from "./checker.ts";
import type { SimNode } from "./cluster.ts";
import { costOf } from "./cpu.ts";
import { MeteredCluster } from "./metered-cluster.ts";

const starvedMs = 120_000;
const recoveryMs = 60_000;
const measuredMs = 30_000;
/** Outside the starvation, the shared cores have this multiple of the cluster's idle cost. */
const headroom = 2;
/** Allows for the random times of anti-entropy. */
const maxCostAfterwards = 1.25;

/**
 * With less than this fraction of its idle cost, a node beside healthy ones stalls for longer than
 * failure detection takes. It may then be marked failed, like a node that hangs.
 */
const responsiveSupply = 0.5;

type Starvation = {
  readonly nodes: number;
  readonly preset: "lan" | "wan";
  /** How many nodes get a limit of their own. With none, all share too few cores. */
  readonly limitedNodes: number;
  /** The CPU time that the starved nodes get, as a fraction of their idle cost. */
  readonly supply: number;
};

function drawStarvation(random: Random): Starvation {
  // On both sides of the largest full mesh.
  const nodes = 26 + randomBelow(random, 10);
  return {
    nodes,
    preset: random.next() < 0.75 ? "lan" : "wan",
    limitedNodes: random.next() < 0.25 ? 0 : 6 + randomBelow(random, nodes - 6),
    supply: 0.1 + 0.6 * random.next(),
  };
}

/** @throws if a running node is marked failed, or the cluster does not return to normal. */
export async function runOverloadWorld({
  seed,
  print,
}: {
  readonly seed: number;
  readonly print?: ((line: string) => void) | undefined;
}): Promise<Readonly<Record<string, number>>> {
  const random = seededRandom(seed);
  const starvation = drawStarvation(random);
  const timing = gossipTimings[starvation.preset];
  const trace: Trace = new Trace({
    now: () => Math.round(cluster.queue.now),
    ...(print && { print }),
  });
  const cluster = new MeteredCluster({ random, timing, trace: (text) => trace.line(text) });
  trace.line(() => `seed ${seed}: ${JSON.stringify(starvation)}`);
  /** Advances time, and returns the share of a core that a node has used. */
  const runPhase = async (name: string, ms: number) => {
    const share = costOf(await cluster.measure(ms)) / ms;
    const changes = JSON.stringify(cluster.changes);
    trace.line(() => `${name}: a node used ${(100 * share).toFixed(2)} % of a core, ${changes}`);
    return share;
  };

  await cluster.grow(starvation.nodes, random);
  const idle = await runPhase("IDLE", measuredMs);
  const usualCores = headroom * idle * starvation.nodes;
  cluster.cores.count = usualCores;
  const { limitedNodes, supply } = starvation;
  const limited = cluster.running.slice(0, limitedNodes);
  setLimit(limited, supply * idle);
  if (limitedNodes === 0) cluster.cores.count = supply * idle * starvation.nodes;
  await runPhase("STARVED", starvedMs);

  cluster.cores.count = usualCores;
  setLimit(limited, 1);
  await runPhase("RECOVERING", recoveryMs);
  const failedBefore = cluster.changes.failed;
  const cost = (await runPhase("RECOVERED", measuredMs)) / idle;
  if (cost > maxCostAfterwards)
    throw new Error(`recovery: a node still has ${cost.toFixed(2)} times its idle cost`);
  const { failed, suspect } = cluster.changes;
  if (!cluster.isSettled() || failed > failedBefore)
    throw new Error("recovery: running nodes are still suspected or marked failed");
  const mayFail = limitedNodes > 0 && supply < responsiveSupply;
  if (failed > 0 && !mayFail)
    throw new Error(`safety: running nodes were seen as failed ${failed} times`);

  cluster.cores.count = Number.POSITIVE_INFINITY;
  await assertDetectsPowerLoss(cluster, failedWithinMs({ timing }));
  return {
    nodes: starvation.nodes,
    "seconds simulated": Math.round(cluster.queue.now / 1_000),
    "suspicions seen": suspect,
    "failures seen": failed,
  };
}

function setLimit(nodes: readonly SimNode[], share: number): void {
  for (const { process } of nodes) if (process?.thread) process.thread.limit = share;
}

/** A recovered cluster must detect a failure as fast as one that was never starved. */
async function assertDetectsPowerLoss(cluster: MeteredCluster, withinMs: number): Promise<void> {
  const [victim, ...others] = cluster.running;
  if (victim === undefined) throw new Error("no node is running");
  cluster.crash(victim, { isPoweredOff: true });
  const isDetected = () =>
    others.every(({ gossip }) => gossip?.members.get().get(victim.id)?.status === "failed");
  if ((await cluster.until(withinMs, isDetected)) === undefined)
    throw new Error(`detection: ${victim.id} was not marked failed within ${withinMs} ms`);
}
