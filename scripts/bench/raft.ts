// The `raft` benchmark: Skein's replicated log compared with etcd.

import { mkdtemp, rm, statfs } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { UnableToRun } from "./errors.ts";
import { findPrograms } from "./processes.ts";
import { startEtcd } from "./raft-etcd.ts";
import { measureFailover, measureRestart } from "./raft-faults.ts";
import { measurePuts, measureReads, type RaftTestbed } from "./raft-loads.ts";
import { startSkeinCluster } from "./raft-skein.ts";
import { measureStore } from "./raft-store.ts";
import { type Bench, type BenchOptions, type Case, describeLoad } from "./report.ts";

const needed = [
  { program: "etcd", package: "etcd-server" },
  { program: "wrk", package: "wrk" },
] as const;

/** These run in order, because `restart` fills the logs. */
const clusterParts: Readonly<Record<string, (testbed: RaftTestbed) => Promise<readonly Case[]>>> = {
  puts: measurePuts,
  reads: measureReads,
  failover: measureFailover,
  restart: measureRestart,
};
const storePart = "store";

/**
 * Both sides have three member processes on loopback, with durable logs on the same disk and the
 * same HTTP client. `store` measures the log store alone.
 */
export const raftBench: Bench = {
  name: "raft",
  summary:
    "three Raft members compared with three of etcd, durable, over HTTP; the log store alone",
  loads: [storePart, ...Object.keys(clusterParts)],
  defaults: { rounds: 5, seconds: 2 },
  run: runRaftBench,
};

async function runRaftBench(options: BenchOptions): Promise<readonly Case[]> {
  const { signal, log, rounds, seconds, loads } = options;
  await using started = new AsyncDisposableStack();
  const directory = await mkdtemp(join(tmpdir(), "skein-bench-"));
  started.defer(() => rm(directory, { recursive: true, force: true }));
  await refuseMemoryDisk(directory);
  log(describeLoad());
  const cases: Case[] = [];
  if (loads.includes(storePart)) {
    cases.push(...(await measureStore({ directory, rounds, signal, log })));
  }
  const parts = Object.entries(clusterParts).filter(([name]) => loads.includes(name));
  if (parts.length === 0) return cases;
  const programs = findPrograms(needed);
  const etcd = programs.get("etcd") ?? "etcd";
  const peer = started.use(await startEtcd({ etcd, directory, signal }));
  const ours = started.use(await startSkeinCluster({ directory, signal }));
  const wrk = programs.get("wrk") ?? "wrk";
  for (const [, measure] of parts) {
    cases.push(...(await measure({ ours, peer, wrk, directory, rounds, seconds, signal, log })));
  }
  log(describeLoad());
  return cases;
}

/** `TMPFS_MAGIC` in statfs(2). */
const tmpfsType = 0x01021994;

async function refuseMemoryDisk(directory: string): Promise<void> {
  const { type } = await statfs(directory);
  if (type !== tmpfsType) return;
  throw new UnableToRun(
    `${tmpdir()} is in memory, where a durable write costs nothing. Name a directory on a disk with TMPDIR.`,
  );
}
