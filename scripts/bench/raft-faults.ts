// Measures leader failover and follower restart in Skein's Raft and in etcd.

import { setTimeout as sleep } from "node:timers/promises";
import { UnableToRun } from "./errors.ts";
import { fillKeys, type RaftTestbed } from "./raft-loads.ts";
import { get, type LogCluster, put, untilDone, untilServing } from "./raft-members.ts";
import { type Case, toCase } from "./report.ts";

const failovers = 5;
const restarts = 5;
const restartKeys = 100_000;
/** Not slower than etcd. */
const target = 1;
/** Lets heartbeats settle. The jitter randomizes the phase of a kill relative to them. */
const settleMs = 1_000;
const jitterMs = 200;

/** Measures from `kill -9` of the leader to the next put acknowledged by a survivor. */
export async function measureFailover(testbed: RaftTestbed): Promise<readonly Case[]> {
  const samples: { ours: number[]; peer: number[] } = { ours: [], peer: [] };
  for (let round = 1; round <= failovers; round += 1) {
    const theirs = await failOver(testbed.peer, testbed.signal);
    const own = await failOver(testbed.ours, testbed.signal);
    samples.peer.push(theirs);
    samples.ours.push(own);
    testbed.log(
      `failover, round ${round}: etcd ${Math.round(theirs)} ms, ours ${Math.round(own)} ms`,
    );
  }
  const name = "failover: leader killed to next put";
  return [toCase({ name, unit: "ms", better: "less", bar: target, peerName: "etcd", ...samples })];
}

async function failOver(cluster: LogCluster, signal: AbortSignal): Promise<number> {
  await untilServing(cluster, signal);
  await sleep(settleMs + Math.random() * jitterMs, undefined, { signal });
  const { member: leader } = await cluster.leader();
  const survivors = cluster.members.filter((member) => member !== leader);
  const startMs = performance.now();
  const dying = leader.kill();
  // Try all survivors in parallel, since the next leader is unknown.
  const tries = new AbortController();
  const either = AbortSignal.any([signal, tries.signal]);
  const record = { key: "failover", value: String(startMs) };
  const what = `${cluster.name} without its leader`;
  const trying = survivors.map(({ url }) =>
    untilDone((options) => put(url, record, options), { what, signal: either }),
  );
  await Promise.any(trying);
  const tookMs = performance.now() - startMs;
  tries.abort();
  await Promise.allSettled([dying, ...trying]);
  await leader.start();
  await untilServing(cluster, signal);
  return tookMs;
}

/**
 * Measures from a killed follower's start to its first linearizable read of a key written while it
 * was down. By then it has loaded its state and caught up.
 */
export async function measureRestart(testbed: RaftTestbed): Promise<readonly Case[]> {
  const samples: { ours: number[]; peer: number[] } = { ours: [], peer: [] };
  for (const cluster of [testbed.peer, testbed.ours]) await fillKeys(testbed, cluster, restartKeys);
  for (let round = 1; round <= restarts; round += 1) {
    const theirs = await restart(testbed.peer, testbed.signal);
    const own = await restart(testbed.ours, testbed.signal);
    samples.peer.push(theirs);
    samples.ours.push(own);
    testbed.log(
      `restart, round ${round}: etcd ${Math.round(theirs)} ms, ours ${Math.round(own)} ms`,
    );
  }
  const name = `restart: follower with ${restartKeys} entries to its first read`;
  return [toCase({ name, unit: "ms", better: "less", bar: target, peerName: "etcd", ...samples })];
}

async function restart(cluster: LogCluster, signal: AbortSignal): Promise<number> {
  await untilServing(cluster, signal);
  await sleep(settleMs, undefined, { signal });
  const { member: leader } = await cluster.leader();
  const follower = cluster.members.find((member) => member !== leader);
  if (follower === undefined) throw new UnableToRun(`${cluster.name} has no follower.`);
  await follower.kill();
  const value = `written at ${performance.now()}`;
  await put(leader.url, { key: "away", value }, { signal });
  const startMs = performance.now();
  await follower.start();
  const read = await untilDone((options) => get(follower.url, "away", options), {
    what: `${cluster.name} after a restart`,
    signal,
  });
  const tookMs = performance.now() - startMs;
  if (read !== value) throw new UnableToRun(`${cluster.name} returned a stale read: ${read}`);
  return tookMs;
}
