import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { WatchDocument } from "../../src/api/contract/index.ts";
import { Cell, whenCell } from "../../src/lib/index.ts";
import { cpuSeconds } from "./processes.ts";
import {
  type Bench,
  type BenchOptions,
  type Case,
  compareWithLimit,
  describeLoad,
} from "./report.ts";
import { fullSize, SimulatedCluster } from "./watch/simulated-cluster.ts";

type Load = (cluster: SimulatedCluster, options: BenchOptions) => Promise<readonly Case[]>;

const loads: Readonly<Record<string, Load>> = { change, cpu, hour };

/** The `watch` benchmark: the cost of the watch stream on a real daemon with simulated nodes. */
export const watchBench: Bench = {
  name: "watch",
  summary: "the watch stream of a real daemon with 100 simulated nodes and 5,000 tasks",
  loads: Object.keys(loads),
  defaults: { rounds: 3, seconds: 10 },
  run,
};

async function run(options: BenchOptions): Promise<readonly Case[]> {
  const directory = await mkdtemp(join(tmpdir(), "skein-live-"));
  try {
    await using cluster = await SimulatedCluster.start({ directory, address: "127.0.201.1" });
    const cases: Case[] = [];
    for (const name of options.loads) {
      options.log(`${name}: ${describeLoad()}`);
      cases.push(...((await loads[name]?.(cluster, options)) ?? []));
    }
    return cases;
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/** Watches all topics, like an open dashboard. */
class Watcher implements AsyncDisposable {
  readonly last = new Cell<WatchDocument | undefined>(undefined);
  bytes = 0;
  readonly #closing = new AbortController();
  readonly #reading: Promise<void>;

  private constructor({ client }: SimulatedCluster, after: string | undefined) {
    const { signal } = this.#closing;
    const read = async () => {
      for await (const document of client.stream("watch", { query: { after }, signal })) {
        this.bytes += Buffer.byteLength(JSON.stringify(document)) + 1;
        this.last.set(document);
      }
    };
    this.#reading = read().catch((error: unknown) => {
      if (!signal.aborted) throw error;
    });
  }

  static async open(
    cluster: SimulatedCluster,
    signal: AbortSignal,
    after?: string,
  ): Promise<Watcher> {
    const watcher = new Watcher(cluster, after);
    await whenCell(watcher.last, (document) => document !== undefined, { signal });
    return watcher;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    await this.#reading;
  }
}

/** Long enough for the next poll to deliver the events of a change. */
const settleMs = 1_200;

/** Restarts a container ten times per round, and keeps the worst sample. */
async function change(cluster: SimulatedCluster, { rounds, signal, log }: BenchOptions) {
  const fromMs = performance.now();
  await using watcher = await Watcher.open(cluster, signal);
  const first = { ms: performance.now() - fromMs, kB: watcher.bytes / 1_000 };
  if (watcher.last.get()?.tasks?.put.length !== fullSize.tasks)
    throw new Error("Tasks are missing.");
  await sleep(3 * settleMs, undefined, { signal });
  const worst = [];
  for (let round = 0; round < rounds; round += 1) {
    const samples = [];
    for (let i = 0; i < 10; i += 1) {
      const before = watcher.bytes;
      const { taskId, restarts, atMs } = await cluster.request("restartOne");
      const hasIt = (document?: WatchDocument) =>
        document?.tasks?.put.some((row) => row.id === taskId && row.restarts === restarts) === true;
      await whenCell(watcher.last, hasIt, { signal });
      const ms = Date.now() - atMs;
      await sleep(settleMs, undefined, { signal });
      samples.push({ ms, bytes: watcher.bytes - before });
    }
    log(`change: ${samples.map(({ ms, bytes }) => `${ms} ms, ${bytes} B`).join("; ")}`);
    const [ms, bytes] = [samples.map((each) => each.ms), samples.map((each) => each.bytes)];
    worst.push({ ms: Math.max(...ms), bytes: Math.max(...bytes) });
  }
  const [ms, bytes] = [worst.map((each) => each.ms), worst.map((each) => each.bytes)];
  return [
    compareWithLimit("a change with its events, the largest of ten", "bytes", bytes, 2_000),
    compareWithLimit("from the report to the reader, the slowest of ten", "ms", ms, 2_000),
    compareWithLimit("the first snapshot", "kB", [first.kB]),
    compareWithLimit("the first snapshot, until it is read", "ms", [first.ms]),
  ];
}

/** Measures CPU while two containers restart per second and a task is replaced every five. */
async function cpu(cluster: SimulatedCluster, { rounds, seconds, signal, log }: BenchOptions) {
  await cluster.request("pace", 2);
  const measure = async (count: number) => {
    await using watchers = new AsyncDisposableStack();
    for (let i = 0; i < count; i += 1) watchers.use(await Watcher.open(cluster, signal));
    await sleep(settleMs, undefined, { signal });
    await cluster.request("startProfile");
    const [fromMs, before] = [performance.now(), cpuSeconds(cluster.pid)];
    for (let second = 0; second < seconds; second += 1) {
      if (second % 5 === 0) await cluster.request("replaceOne");
      await sleep(1_000, undefined, { signal });
    }
    const tookMs = performance.now() - fromMs;
    const whole = ((cpuSeconds(cluster.pid) - before) * 100_000) / tookMs;
    const watch = whole * (await cluster.request("stopProfile"));
    log(`cpu, ${count} open: ${watch.toFixed(2)} % for the watch, ${whole.toFixed(1)} % in total`);
    return watch;
  };
  const [one, ten] = [[], []] as [number[], number[]];
  for (let round = 0; round < rounds; round += 1) {
    one.push(await measure(1));
    ten.push((await measure(10)) / 10);
  }
  await measure(0);
  await cluster.request("pace", 0);
  const unit = "% of a core";
  return [
    compareWithLimit("the daemon's work for one open dashboard", unit, one, 3),
    compareWithLimit("the same for each of ten", unit, ten, 3),
  ];
}

/**
 * Keeps one watch open while another reconnects every minute. The first 20 minutes fill the bounded
 * buffers.
 */
async function hour(cluster: SimulatedCluster, { signal, log }: BenchOptions) {
  await using watcher = await Watcher.open(cluster, signal);
  const heldMb: number[] = [];
  for (let minute = 1; minute <= 60; minute += 1) {
    await using _reconnected = await Watcher.open(cluster, signal, watcher.last.get()?.index);
    await cluster.request("fastForward", 60);
    if (minute % 10 !== 0) continue;
    const mb = (await cluster.request("heldBytes")) / 1e6;
    heldMb.push(mb);
    log(`hour: ${mb.toFixed(1)} MB after ${minute} minutes`);
  }
  const [, early = Number.NaN] = heldMb;
  const percent = (100 * Math.max(...heldMb.slice(2))) / early;
  return [compareWithLimit("peak memory in an hour, relative to minute 20", "%", [percent], 110)];
}
