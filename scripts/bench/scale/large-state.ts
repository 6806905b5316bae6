// Measures what scaling one service costs a real leader and its proxy, among simulated nodes.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { root } from "../../run.ts";
import { SimulatedCluster } from "../watch/simulated-cluster.ts";
import { findProxy, ip, type MeasurementOptions, readCpuMs } from "./measurement.ts";
import { startProbe, untilQuiet } from "./observe.ts";
import { measureRareStalls } from "./rare-stalls.ts";

/** Replicas per service, and tasks per node. */
const replicas = 50;
const changesPerRound = 3;

export async function measureLargeState(options: MeasurementOptions) {
  const { size, rounds, seconds, signal, log } = options;
  const cluster = await startCluster(options);
  const pids = [cluster.pid, findProxy(cluster.pid)] as const;
  await untilQuiet(pids);
  log(`all tasks run after ${process.uptime().toFixed(0)} s`);
  let added = 0;
  const scaleByOne = async () => {
    const params = { namespace: "team0", name: `service${added % 10}` };
    const body = { replicas: replicas + 1 + Math.floor(added / 10) };
    added += 1;
    await cluster.client.call("scaleService", { params, body, signal });
    await cluster.request("awaitTasks", size + added);
    await untilQuiet(pids);
  };
  const measure = async (action: () => Promise<void>) => {
    const read = () => [...pids.map(readCpuMs), readInputKb(pids[1])];
    const before = read();
    await action();
    const [leader = 0, proxy = 0, kB = 0] = read().map((value, at) => value - (before[at] ?? 0));
    return { leader, proxy, kB };
  };

  // The first changes compile their code, which would flatter the ratio to the smallest cluster.
  for (let change = 0; change < changesPerRound; change += 1) await scaleByOne();
  const samples: Awaited<ReturnType<typeof measure>>[] = [];
  while (samples.length < rounds * changesPerRound) samples.push(await measure(scaleByOne));
  const idleMs = rounds * seconds * 1_000;
  const idle = await measure(() => sleep(idleMs));
  // The probes cost CPU time, so they observe other changes.
  const stopProbe = {
    leader: await startProbe(pids[0], `leader-${size}`),
    proxy: await startProbe(pids[1], `proxy-${size}`),
  };
  for (const _ of samples) await scaleByOne();
  const summarize = async (part: "leader" | "proxy") => ({
    cpuMs: samples.map((sample) => sample[part]),
    idlePercent: (100 * idle[part]) / idleMs,
    stallMs: await stopProbe[part](),
  });
  const proxyKb = samples.map(({ kB }) => kB);
  const leader = await summarize("leader");
  const proxy = await summarize("proxy");
  return { proxyKb, leader, proxy, rareStallsMs: await measureRareStalls(cluster, options) };
}

function startCluster({ size, directory }: MeasurementOptions): Promise<SimulatedCluster> {
  // Packets to simulated nodes vanish. A refusal would keep the leader busy with redialling.
  ip(
    "link add void type veth peer name void-end",
    "link set void arp off up",
    "link set void-end up",
    "address add 10.97.0.1/24 dev void",
  );
  process.env["NODE_OPTIONS"] = `--import ${import.meta.resolve("./stall-probe.ts")}`;
  const daemonTuning = readFileSync(join(root, "bin/skein"), "utf8")
    .match(/tuning=".*"/g)
    ?.join(" ");
  return SimulatedCluster.start({
    directory: join(directory, "n1"),
    address: "10.97.0.1",
    peerAddress: "10.97.0.2",
    size: { nodes: size / replicas, services: size / replicas, tasks: size },
    isServing: true,
    hasPeriodicReports: false,
    nodeFlags: daemonTuning?.match(/--[\w=-]+/g) ?? [],
  });
}

/** Returns what a process has read from all its sockets, pipes and files. */
function readInputKb(pid: number): number {
  return Number(/^rchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, "utf8"))?.[1]) / 1_000;
}
