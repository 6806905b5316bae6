// Measures the connection rate, latency and throughput between services.

import { cpus } from "node:os";
import { type ClusterTestbed, runOn } from "./cluster-testbed.ts";
import { type Path, type Paths, setUpPaths } from "./discovery-paths.ts";
import { retryUntilSuccess } from "./orchestrate-testbed.ts";
import { cpuSeconds } from "./processes.ts";
import { type Case, toCase, warmUpSeconds } from "./report.ts";

type Sample = {
  /** Connections, exchanges or bytes. */
  readonly count: number;
  readonly seconds: number;
  readonly p50Us: number;
  readonly p99Us: number;
  /** CPU seconds of the proxies on the path, and of the whole host. */
  readonly proxySeconds: number;
  readonly hostSeconds: number;
};

/** The pairs of paths to compare. */
const pairings = {
  near: { where: "same node", ours: "oursNear", peer: "plainNear" },
  haproxy: { where: "other node", ours: "oursFar", peer: "haproxy" },
  // TLS 1.2 resumes sessions without a key exchange, so it connects much faster.
  haproxy12: { where: "other node", ours: "oursFar", peer: "haproxy12" },
  far: { where: "other node", ours: "oursFar", peer: "plainFar" },
} as const;

type Metric = {
  readonly name: string;
  readonly unit: string;
  readonly better: "more" | "less";
  readonly compute: (sample: Sample) => number;
  /** The target ratio of each pairing that is reported. Null is informational. */
  readonly targets: Readonly<Partial<Record<keyof typeof pairings, number | null>>>;
};

type Load = {
  readonly kind: "connect" | "exchange" | "stream";
  readonly threads: number;
  readonly metrics: readonly Metric[];
};

const informational = { near: null, haproxy: null, far: null };
/** 0.95 counts as parity with haproxy: two rounds of one program differ by that much. */
const speedTargets = { near: 0.8, haproxy: 0.95, far: null };

const connectMetrics: readonly Metric[] = [
  {
    name: "rate",
    unit: "a second",
    better: "more",
    compute: (s) => s.count / s.seconds,
    targets: { ...speedTargets, haproxy12: null },
  },
  ...cpuMetrics("µs each", 1e6, null),
];
const exchangeMetrics: readonly Metric[] = [
  {
    name: "p50",
    unit: "µs",
    better: "less",
    compute: (s) => s.p50Us,
    targets: { ...speedTargets, haproxy: null },
  },
  { name: "p99", unit: "µs", better: "less", compute: (s) => s.p99Us, targets: informational },
];
const streamMetrics: readonly Metric[] = [
  {
    name: "throughput",
    unit: "MB/s",
    better: "more",
    compute: (s) => s.count / s.seconds / 1e6,
    targets: { ...informational, near: 0.7 },
  },
  ...cpuMetrics("µs/MB", 1e12, 0.7),
];

export const trafficLoads: Readonly<Record<string, Load>> = {
  connections: { kind: "connect", threads: 8, metrics: connectMetrics },
  exchanges: { kind: "exchange", threads: 1, metrics: exchangeMetrics },
  "exchanges-8": { kind: "exchange", threads: 8, metrics: exchangeMetrics },
  stream: { kind: "stream", threads: 1, metrics: streamMetrics },
  "streams-8": { kind: "stream", threads: 8, metrics: streamMetrics },
};

function cpuMetrics(unit: string, scale: number, bar: number | null): readonly Metric[] {
  const metric = (name: string, what: keyof Sample, targets: Metric["targets"]): Metric => {
    return { name, unit, better: "less", compute: (s) => (s[what] / s.count) * scale, targets };
  };
  return [
    metric("CPU of the proxies", "proxySeconds", { haproxy: bar }),
    metric("all CPU", "hostSeconds", informational),
  ];
}

export async function measureTraffic(testbed: ClusterTestbed): Promise<readonly Case[]> {
  const paths = await setUpPaths(testbed);
  for (const path of [paths.oursNear, paths.oursFar]) {
    const attempt = async () =>
      void (await measure({ ...testbed, seconds: 0 }, path, { kind: "stream", threads: 1 }));
    await retryUntilSuccess(`The service ${path.host} is not responding`, attempt, testbed);
  }
  const cases: Case[] = [];
  for (const [name, load] of Object.entries(trafficLoads)) {
    if (testbed.loads.includes(name)) cases.push(...(await compare(testbed, paths, name, load)));
  }
  return cases;
}

async function compare(
  testbed: ClusterTestbed,
  paths: Paths,
  name: string,
  load: Load,
): Promise<Case[]> {
  const selected = (["near", "haproxy", "haproxy12", "far"] as const).filter((pairing) =>
    load.metrics.some(({ targets }) => pairing in targets),
  );
  const used = selected.flatMap((pairing) => [pairings[pairing].ours, pairings[pairing].peer]);
  const samples = new Map<Path, Sample[]>(used.map((path) => [paths[path], []]));
  const warmUp = { ...testbed, seconds: warmUpSeconds };
  for (const path of [paths.oursFar, paths.haproxy]) await measure(warmUp, path, load);
  const turns = [...samples];
  for (let round = 1; round <= testbed.rounds; round++) {
    for (const [path, list] of turns.reverse()) list.push(await measure(testbed, path, load));
    testbed.log(`${name}, round ${round} of ${testbed.rounds}`);
  }
  return selected.flatMap((pairing) => {
    const { where, ours, peer } = pairings[pairing];
    return load.metrics.flatMap(({ compute, targets: { [pairing]: bar }, ...metric }) => {
      if (bar === undefined) return [];
      const values = (path: keyof Paths) => samples.get(paths[path])?.map(compute) ?? [];
      const sides = { ours: values(ours), peer: values(peer), peerName: paths[peer].name };
      return toCase({ ...metric, ...sides, name: `${name}, ${where}: ${metric.name}`, bar });
    });
  });
}

async function measure(
  testbed: ClusterTestbed,
  { client, host, port, proxies }: Path,
  { kind, threads }: Pick<Load, "kind" | "threads">,
): Promise<Sample> {
  const proxyCpuSeconds = () => proxies.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  const before = { proxies: proxyCpuSeconds(), host: busySeconds() };
  const load = ["/load", kind, `${port}`, `${threads}`, host, `${testbed.seconds}`];
  const printed = await runOn(testbed, 1, "docker", "exec", client, ...load);
  return {
    ...JSON.parse(printed),
    proxySeconds: proxyCpuSeconds() - before.proxies,
    hostSeconds: busySeconds() - before.host,
  };
}

/** A running total derived from idle time, since packet processing has no counter of its own. */
function busySeconds(): number {
  return cpus().reduce((sum, { times }) => sum + performance.now() - times.idle, 0) / 1_000;
}
