// The `idle` benchmark: the CPU and memory use of idle daemons and their proxies.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { NodeView, ServiceView } from "../../src/api/contract/index.ts";
import { testImage } from "../../test/agent/runtime/docker-fixture.ts";
import { DemoNode } from "../demo/cluster.ts";
import { buildPackage } from "../package.ts";
import { UnableToRun } from "./errors.ts";
import { useHostEngine } from "./host-engine.ts";
import { cpuSeconds, residentMib, timesWoken } from "./processes.ts";
import {
  type Bench,
  type BenchOptions,
  type Case,
  compareWithLimit,
  describeLoad,
  median,
} from "./report.ts";

type Load = {
  readonly name: string;
  readonly nodes: number;
  readonly tasksPerNode: number;
  /** Whether the limits apply. Otherwise the load is informational. */
  readonly hasTarget: boolean;
};

const loads: readonly Load[] = [
  { name: "1-50", nodes: 1, tasksPerNode: 50, hasTarget: true },
  { name: "3-50", nodes: 3, tasksPerNode: 50, hasTarget: true },
  { name: "3-0", nodes: 3, tasksPerNode: 0, hasTarget: true },
  { name: "10-0", nodes: 10, tasksPerNode: 0, hasTarget: false },
];

/** Applies to the daemon and its proxy separately. */
const limitPercent = 1;
const limitMib = 120;
const startMs = 240_000;
const pollMs = 500;
/** Time after the last start for the JIT to compile the hot code. */
const settleMs = 180_000;

/** Runs packaged daemons with the LAN defaults. They all share this host's engine. */
export const idleBench: Bench = {
  name: "idle",
  summary: "CPU and memory of idle daemons with running tasks",
  loads: loads.map(({ name }) => name),
  // Individual minutes vary by a quarter, and the first is the most expensive.
  defaults: { rounds: 5, seconds: 60 },
  run,
};

async function run(options: BenchOptions): Promise<readonly Case[]> {
  const cases: Case[] = [];
  const directory = await mkdtemp(join(tmpdir(), "skein-idle-"));
  try {
    // With this variable, Node loads all root certificates at startup and keeps them.
    const program = ["/usr/bin/env", "-u", "NODE_EXTRA_CA_CERTS", await buildPackage(directory)];
    for (const load of loads.filter(({ name }) => options.loads.includes(name))) {
      cases.push(...(await runLoad(load, { program, directory, options })));
    }
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
  return cases;
}

async function runLoad(
  load: Load,
  parts: {
    readonly program: readonly string[];
    readonly directory: string;
    readonly options: BenchOptions;
  },
): Promise<readonly Case[]> {
  const { program, options } = parts;
  const { signal, log } = options;
  const directory = join(parts.directory, load.name);
  const nodes = makeNodes(load, { directory, program });
  await mkdir(directory);
  await using started = new AsyncDisposableStack();
  if (load.tasksPerNode > 0) await useHostEngine(started, signal);
  await startNodes(nodes, started);
  if (load.tasksPerNode > 0) await runTasks(nodes, load, { directory, signal, started });
  await sleep(settleMs, undefined, { signal });
  const rounds: Round[] = [];
  for (let round = 0; round < options.rounds; round += 1) {
    log(describeLoad());
    const before = nodes.map(readUsage);
    await sleep(options.seconds * 1_000, undefined, { signal });
    const used = nodes.map(readUsage);
    const percent = (what: "daemon" | "proxy") =>
      used.map((each, i) => ((each[what] - (before[i]?.[what] ?? 0)) / options.seconds) * 100);
    const [own, proxy] = [percent("daemon"), percent("proxy")];
    const woken = used.map(
      (each, i) => (each.wakeUps - (before[i]?.wakeUps ?? 0)) / options.seconds,
    );
    log(
      `${load.name}: daemons ${formatSamples(own)} %, proxies ${formatSamples(proxy)} %; ${describeLoad()}`,
    );
    log(`${load.name}: daemons woken ${formatSamples(woken)} times a second`);
    log(`${load.name}: daemons hold ${formatSamples(used.map(({ daemonMib }) => daemonMib))} MiB`);
    rounds.push({
      daemon: mean(own),
      proxy: mean(proxy),
      daemonMib: Math.max(...used.map(({ daemonMib }) => daemonMib)),
      proxyMib: Math.max(...used.map(({ proxyMib }) => proxyMib)),
    });
  }
  return toCases(load, rounds);
}

/** The mean CPU share and the maximum memory across nodes. */
type Round = Record<"daemon" | "proxy" | "daemonMib" | "proxyMib", number>;

function toCases(
  { nodes, tasksPerNode, hasTarget }: Load,
  rounds: readonly Round[],
): readonly Case[] {
  const what = `${nodes === 1 ? "one node" : `${nodes} nodes`}, ${tasksPerNode} tasks each`;
  const [percent, mib] = hasTarget ? [limitPercent, limitMib] : [];
  const all = (metric: keyof Round) => rounds.map((round) => round[metric]);
  const both = rounds.map(({ daemon, proxy }) => daemon + proxy);
  return [
    compareWithLimit(`${what}: a daemon`, "% of a core", all("daemon"), percent),
    compareWithLimit(`${what}: its proxy`, "% of a core", all("proxy"), percent),
    compareWithLimit(`${what}: both`, "% of a core", both),
    compareWithLimit(`${what}: the largest daemon`, "MiB", all("daemonMib"), mib),
    compareWithLimit(`${what}: the largest proxy`, "MiB", all("proxyMib"), mib),
  ];
}

function makeNodes(
  { nodes, tasksPerNode }: Load,
  { directory, program }: { readonly directory: string; readonly program: readonly string[] },
): readonly DemoNode[] {
  const runtime = tasksPerNode > 0 ? "docker" : "process";
  return Array.from(
    { length: nodes },
    (_, index) =>
      new DemoNode({
        name: `n${index + 1}`,
        address: `127.0.86.${index + 1}`,
        directory,
        runtime,
        flags: ["--timing=lan"],
        program,
      }),
  );
}

async function startNodes(
  [first, ...others]: readonly DemoNode[],
  started: AsyncDisposableStack,
): Promise<void> {
  if (first === undefined) return;
  started.defer(() => first.remove());
  await first.start(undefined);
  const token = (await first.skein("token", "create")).stdout.trim();
  for (const node of others) {
    started.defer(() => node.remove());
    await node.start({ seed: `${first.address}:7946`, token });
  }
}

async function runTasks(
  nodes: readonly DemoNode[],
  { tasksPerNode }: Load,
  parts: {
    readonly directory: string;
    readonly signal: AbortSignal;
    readonly started: AsyncDisposableStack;
  },
): Promise<void> {
  const { directory, signal, started } = parts;
  const [first] = nodes;
  if (first === undefined) return;
  const file = join(directory, "compose.yaml");
  const count = nodes.length * tasksPerNode;
  const services = {
    rest: {
      image: testImage,
      command: ["sleep", "1000000"],
      stop_grace_period: "1ms",
      deploy: { replicas: count },
    },
  };
  await writeFile(file, JSON.stringify({ name: "idle", services }));
  await until("all nodes are ready", signal, async () => {
    const list = (await first.get<readonly NodeView[]>("/v1/nodes")) ?? [];
    return list.filter(({ status }) => status === "ready").length === nodes.length;
  });
  started.defer(async () => void (await first.skein("down", "-f", file)));
  const up = await first.skein("up", "--no-wait", "-f", file);
  if (up.status !== 0) throw new UnableToRun(`The deployment was rejected: ${up.stderr.trim()}`);
  await until(`${count} tasks run`, signal, async () => {
    const list = (await first.get<readonly ServiceView[]>("/v1/services")) ?? [];
    return list.some(({ running }) => running === count);
  });
}

export async function until(
  what: string,
  signal: AbortSignal,
  test: () => Promise<boolean>,
): Promise<void> {
  const deadline = performance.now() + startMs;
  while (!(await test())) {
    if (performance.now() > deadline)
      throw new UnableToRun(`Timed out after ${startMs} ms waiting until ${what}.`);
    await sleep(pollMs, undefined, { signal });
  }
}

type Usage = {
  /** CPU seconds. */
  readonly daemon: number;
  readonly proxy: number;
  /** Wake-ups of the daemon's main thread, a hardware-independent measure of idle cost. */
  readonly wakeUps: number;
  readonly daemonMib: number;
  readonly proxyMib: number;
};

export function readUsage(node: DemoNode): Usage {
  const proxy = findProxyPid(node);
  if (node.pid === undefined || proxy === undefined) {
    throw new UnableToRun(`The daemon ${node.name} or its proxy has exited.`);
  }
  const wakeUps = timesWoken(node.pid);
  const [daemonMib, proxyMib] = [residentMib(node.pid), residentMib(proxy)];
  return { daemon: cpuSeconds(node.pid), proxy: cpuSeconds(proxy), wakeUps, daemonMib, proxyMib };
}

/** Finds the proxy by its socket argument. It outlives the daemon, so it is not its child. */
function findProxyPid({ dataDirectory }: DemoNode): number | undefined {
  const found = readdirSync("/proc").find((name) => {
    const file = join("/proc", name, "cmdline");
    if (!/^\d+$/.test(name) || !existsSync(file)) return false;
    const words = readFileSync(file, "utf8").split("\0");
    return words.includes("proxy") && words.includes(join(dataDirectory, "proxy.sock"));
  });
  return found === undefined ? undefined : Number(found);
}

function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

function formatSamples(values: readonly number[]): string {
  return `${values.map((value) => value.toFixed(2)).join(", ")} (median ${median(values).toFixed(2)})`;
}
