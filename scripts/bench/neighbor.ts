// The `neighbor` benchmark: the latency of a web service beside a CPU hog on the same node.

import { mkdtempDisposable } from "node:fs/promises";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { OneNode, shell, shortTimeouts } from "../../test/e2e/one-node.ts";
import { request } from "../demo/cluster.ts";
import { UnableToRun } from "./errors.ts";
import { useHostEngine } from "./host-engine.ts";
import {
  type Bench,
  type BenchOptions,
  type Case,
  compareWithLimit,
  describeLoad,
} from "./report.ts";

const target = { host: "127.0.173.3", port: 8161 };
const intervalMs = 10;
const boundMs = 25;

const web = {
  ...shortTimeouts,
  ...shell("echo hello > /index.html; exec httpd -f -p 80 -h /"),
  ports: [`${target.port}:80`],
};
const hog = {
  ...shortTimeouts,
  ...shell(`for i in $(seq ${8 * availableParallelism()}); do while :; do :; done & done; wait`),
};

const loads = [
  { name: "alone", title: "without a hog", keys: { scale: 0 } },
  {
    name: "limited",
    title: "beside a hog limited to half the CPUs",
    keys: { scale: 1, cpus: availableParallelism() / 2 },
    limitMs: boundMs,
  },
  { name: "unlimited", title: "beside a hog without a limit", keys: { scale: 1 } },
];

export const neighborBench: Bench = {
  name: "neighbor",
  summary: "p99 latency of a service beside a CPU hog",
  loads: loads.map(({ name }) => name),
  defaults: { rounds: 3, seconds: 10 },
  run,
};

async function run(options: BenchOptions): Promise<readonly Case[]> {
  await using cleanup = new AsyncDisposableStack();
  await useHostEngine(cleanup, options.signal);
  await using directory = await mkdtempDisposable(join(tmpdir(), "skein-neighbor-"));
  await using one = await OneNode.start(directory.path, target.host);
  const cases: Case[] = [];
  for (const { title, keys, limitMs } of loads.filter(({ name }) => options.loads.includes(name))) {
    const up = await one.up({ web, hog: { ...hog, ...keys } });
    if (up.status !== 0) throw new UnableToRun(`The deployment failed: ${up.stderr.trim()}`);
    options.log(`${title}: ${describeLoad()}`);
    const rounds = await Array.fromAsync({ length: options.rounds }, () => measureP99(options));
    cases.push(compareWithLimit(`p99 ${title}`, "ms", rounds, limitMs));
  }
  return cases;
}

/** Times each request from when it was due, so that a stall counts for all that it delays. */
async function measureP99({ seconds, signal }: BenchOptions): Promise<number> {
  const latencies: number[] = [];
  const startMs = performance.now();
  for (let dueMs = startMs; dueMs < startMs + seconds * 1_000; dueMs += intervalMs) {
    signal.throwIfAborted();
    const waitMs = dueMs - performance.now();
    if (waitMs > 0) await sleep(waitMs);
    await request(target);
    latencies.push(performance.now() - dueMs);
  }
  return latencies.sort((a, b) => a - b)[Math.ceil(0.99 * latencies.length) - 1] ?? Number.NaN;
}
