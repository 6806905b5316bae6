import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { WatchDocument } from "../../src/api/contract/index.ts";
import { Cell, whenCell } from "../../src/lib/index.ts";
import { Crowd, fullSize } from "./live/crowd.ts";
import { cpuSeconds } from "./processes.ts";
import { against, type Bench, type BenchOptions, type Case, describeLoad } from "./report.ts";

type Load = (crowd: Crowd, options: BenchOptions) => Promise<readonly Case[]>;

const loads: Readonly<Record<string, Load>> = { change, cpu, hour };

/** The `watch` benchmark: the cost of the watch stream on a real daemon with simulated nodes. */
export const liveBench: Bench = {
  name: "watch",
  summary: "the watch stream of a real daemon with 100 simulated nodes and 5,000 tasks",
  loads: Object.keys(loads),
  defaults: { rounds: 3, seconds: 10 },
  run,
};

async function run(options: BenchOptions): Promise<readonly Case[]> {
  const directory = await mkdtemp(join(tmpdir(), "skein-live-"));
  try {
    await using crowd = await Crowd.start({ directory, address: "127.0.201.1" });
    const cases: Case[] = [];
    for (const name of options.loads) {
      options.say(`${name}: ${describeLoad()}`);
      cases.push(...((await loads[name]?.(crowd, options)) ?? []));
    }
    return cases;
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/** Watches all topics, like an open dashboard. */
class Page implements AsyncDisposable {
  readonly last = new Cell<WatchDocument | undefined>(undefined);
  bytes = 0;
  readonly #closing = new AbortController();
  readonly #reading: Promise<void>;

  private constructor({ client }: Crowd, after: string | undefined) {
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

  static async open(crowd: Crowd, signal: AbortSignal, after?: string): Promise<Page> {
    const page = new Page(crowd, after);
    await whenCell(page.last, (document) => document !== undefined, { signal });
    return page;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    await this.#reading;
  }
}

/** Long enough for the next poll to deliver the events of a change. */
const settleMs = 1_200;

/** Restarts a container ten times per round, and keeps the worst sample. */
async function change(crowd: Crowd, { rounds, signal, say }: BenchOptions) {
  const fromMs = performance.now();
  await using page = await Page.open(crowd, signal);
  const first = { ms: performance.now() - fromMs, kB: page.bytes / 1_000 };
  if (page.last.get()?.tasks?.put.length !== fullSize.tasks) throw new Error("Tasks are missing.");
  await sleep(3 * settleMs, undefined, { signal });
  const worst = [];
  for (let round = 0; round < rounds; round += 1) {
    const samples = [];
    for (let i = 0; i < 10; i += 1) {
      const before = page.bytes;
      const { taskId, restarts, atMs } = await crowd.ask("restartOne");
      const hasIt = (document?: WatchDocument) =>
        document?.tasks?.put.some((row) => row.id === taskId && row.restarts === restarts) === true;
      await whenCell(page.last, hasIt, { signal });
      const ms = Date.now() - atMs;
      await sleep(settleMs, undefined, { signal });
      samples.push({ ms, bytes: page.bytes - before });
    }
    say(`change: ${samples.map(({ ms, bytes }) => `${ms} ms, ${bytes} B`).join("; ")}`);
    const [ms, bytes] = [samples.map((each) => each.ms), samples.map((each) => each.bytes)];
    worst.push({ ms: Math.max(...ms), bytes: Math.max(...bytes) });
  }
  const [ms, bytes] = [worst.map((each) => each.ms), worst.map((each) => each.bytes)];
  return [
    against("a change with its events, the largest of ten", "bytes", bytes, 2_000),
    against("from the report to the reader, the slowest of ten", "ms", ms, 2_000),
    against("the first snapshot", "kB", [first.kB]),
    against("the first snapshot, until it is read", "ms", [first.ms]),
  ];
}

/** Measures CPU while two containers restart per second and a task is replaced every five. */
async function cpu(crowd: Crowd, { rounds, seconds, signal, say }: BenchOptions) {
  await crowd.ask("pace", 2);
  const measure = async (count: number) => {
    await using pages = new AsyncDisposableStack();
    for (let i = 0; i < count; i += 1) pages.use(await Page.open(crowd, signal));
    await sleep(settleMs, undefined, { signal });
    await crowd.ask("startProfile");
    const [fromMs, before] = [performance.now(), cpuSeconds(crowd.pid)];
    for (let second = 0; second < seconds; second += 1) {
      if (second % 5 === 0) await crowd.ask("replaceOne");
      await sleep(1_000, undefined, { signal });
    }
    const tookMs = performance.now() - fromMs;
    const whole = ((cpuSeconds(crowd.pid) - before) * 100_000) / tookMs;
    const watch = whole * (await crowd.ask("stopProfile"));
    say(`cpu, ${count} open: ${watch.toFixed(2)} % for the watch, ${whole.toFixed(1)} % in total`);
    return watch;
  };
  const [one, ten] = [[], []] as [number[], number[]];
  for (let round = 0; round < rounds; round += 1) {
    one.push(await measure(1));
    ten.push((await measure(10)) / 10);
  }
  await measure(0);
  await crowd.ask("pace", 0);
  const unit = "% of a core";
  return [
    against("the daemon's work for one open dashboard", unit, one, 3),
    against("the same for each of ten", unit, ten, 3),
  ];
}

/**
 * Keeps one watch open while another reconnects every minute. The first 20 minutes fill the bounded
 * buffers.
 */
async function hour(crowd: Crowd, { signal, say }: BenchOptions) {
  await using page = await Page.open(crowd, signal);
  const heldMb: number[] = [];
  for (let minute = 1; minute <= 60; minute += 1) {
    await using _visitor = await Page.open(crowd, signal, page.last.get()?.index);
    await crowd.ask("fastForward", 60);
    if (minute % 10 !== 0) continue;
    const mb = (await crowd.ask("heldBytes")) / 1e6;
    heldMb.push(mb);
    say(`hour: ${mb.toFixed(1)} MB after ${minute} minutes`);
  }
  const [, early = Number.NaN] = heldMb;
  const percent = (100 * Math.max(...heldMb.slice(2))) / early;
  return [against("peak memory in an hour, relative to minute 20", "%", [percent], 110)];
}
