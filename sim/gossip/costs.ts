// Counts what an idle minute, a suspicion and a join cost each node.

import { gossipTimings } from "../../src/gossip/index.ts";
import { seededRandom } from "../../src/lib/index.ts";
import type { Work, WorkCounts } from "./cpu.ts";
import { MeteredCluster } from "./metered-cluster.ts";

const minuteMs = 60_000;
/** Long enough for all watchers to suspect the node, and too short for it to be marked failed. */
const pauseMs = 4_500;
/** Covers the pause or the start, and the reports that follow. */
const aftermathMs = 8_000;

export type GossipCosts = Readonly<Record<"idleMinute" | "suspicion" | "join", WorkCounts>>;

/** Returns the average work of a node. That of a suspicion or join excludes the idle work. */
export async function countGossipCosts(size: number): Promise<GossipCosts> {
  const random = seededRandom(size);
  const cluster = new MeteredCluster({ random, timing: gossipTimings.lan });
  await cluster.grow(size, random);
  const idleMinute = await cluster.measure(minuteMs);
  const measureAftermath = async () => {
    const counts = await cluster.measure(aftermathMs, cluster.running.slice(0, size - 1));
    for (const work of Object.keys(counts) as Work[])
      counts[work] -= (idleMinute[work] * aftermathMs) / minuteMs;
    if (!cluster.isSettled()) throw new Error(`${size} nodes have not settled`);
    return counts;
  };

  const paused = cluster.running.at(-1)?.process;
  if (paused === undefined) throw new Error("no node is running");
  paused.isPaused = true;
  cluster.queue.after(pauseMs, () => paused.resume());
  const suspicion = await measureAftermath();
  if (cluster.changes.suspect === 0) throw new Error("the paused node was not suspected");

  const joiner = cluster.admit("joiner");
  cluster.queue.after(1_000, () => cluster.start(joiner));
  return { idleMinute, suspicion, join: await measureAftermath() };
}
