// Measures the connection rate, latency and throughput between services.

import { cpus } from "node:os";
import { layPaths, type Path, type Paths } from "./names-paths.ts";
import { type NamesRig, runOn } from "./names-rig.ts";
import { untilWorks } from "./orchestrate-sides.ts";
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

type Figure = {
  readonly name: string;
  readonly unit: string;
  readonly better: "more" | "less";
  readonly of: (sample: Sample) => number;
  /** The target ratio of each pairing that is reported. Null is informational. */
  readonly bars: Readonly<Partial<Record<keyof typeof pairings, number | null>>>;
};

type Load = {
  readonly kind: "connect" | "exchange" | "stream";
  readonly threads: number;
  readonly figures: readonly Figure[];
};

const shown = { near: null, haproxy: null, far: null };
/** 0.95 counts as parity with haproxy: two rounds of one program differ by that much. */
const speedBars = { near: 0.8, haproxy: 0.95, far: null };

const connectFigures: readonly Figure[] = [
  {
    name: "rate",
    unit: "a second",
    better: "more",
    of: (s) => s.count / s.seconds,
    bars: { ...speedBars, haproxy12: null },
  },
  ...cpuFigures("µs each", 1e6, null),
];
const exchangeFigures: readonly Figure[] = [
  {
    name: "p50",
    unit: "µs",
    better: "less",
    of: (s) => s.p50Us,
    bars: { ...speedBars, haproxy: null },
  },
  { name: "p99", unit: "µs", better: "less", of: (s) => s.p99Us, bars: shown },
];
const streamFigures: readonly Figure[] = [
  {
    name: "throughput",
    unit: "MB/s",
    better: "more",
    of: (s) => s.count / s.seconds / 1e6,
    bars: { ...shown, near: 0.7 },
  },
  ...cpuFigures("µs/MB", 1e12, 0.7),
];

export const trafficLoads: Readonly<Record<string, Load>> = {
  connections: { kind: "connect", threads: 8, figures: connectFigures },
  exchanges: { kind: "exchange", threads: 1, figures: exchangeFigures },
  "exchanges-8": { kind: "exchange", threads: 8, figures: exchangeFigures },
  stream: { kind: "stream", threads: 1, figures: streamFigures },
  "streams-8": { kind: "stream", threads: 8, figures: streamFigures },
};

function cpuFigures(unit: string, scale: number, bar: number | null): readonly Figure[] {
  const figure = (name: string, what: keyof Sample, bars: Figure["bars"]): Figure => {
    return { name, unit, better: "less", of: (s) => (s[what] / s.count) * scale, bars };
  };
  return [
    figure("CPU of the proxies", "proxySeconds", { haproxy: bar }),
    figure("all CPU", "hostSeconds", shown),
  ];
}

export async function measureTraffic(rig: NamesRig): Promise<readonly Case[]> {
  const paths = await layPaths(rig);
  for (const path of [paths.oursNear, paths.oursFar]) {
    const attempt = async () =>
      void (await measure({ ...rig, seconds: 0 }, path, { kind: "stream", threads: 1 }));
    await untilWorks(`The service ${path.host} is not responding`, attempt, rig);
  }
  const cases: Case[] = [];
  for (const [name, load] of Object.entries(trafficLoads)) {
    if (rig.loads.includes(name)) cases.push(...(await compare(rig, paths, name, load)));
  }
  return cases;
}

async function compare(rig: NamesRig, paths: Paths, name: string, load: Load): Promise<Case[]> {
  const wanted = (["near", "haproxy", "haproxy12", "far"] as const).filter((pairing) =>
    load.figures.some(({ bars }) => pairing in bars),
  );
  const used = wanted.flatMap((pairing) => [pairings[pairing].ours, pairings[pairing].peer]);
  const samples = new Map<Path, Sample[]>(used.map((path) => [paths[path], []]));
  const warmUp = { ...rig, seconds: warmUpSeconds };
  for (const path of [paths.oursFar, paths.haproxy]) await measure(warmUp, path, load);
  const turns = [...samples];
  for (let round = 1; round <= rig.rounds; round++) {
    for (const [path, list] of turns.reverse()) list.push(await measure(rig, path, load));
    rig.say(`${name}, round ${round} of ${rig.rounds}`);
  }
  return wanted.flatMap((pairing) => {
    const { where, ours, peer } = pairings[pairing];
    return load.figures.flatMap(({ of, bars: { [pairing]: bar }, ...figure }) => {
      if (bar === undefined) return [];
      const values = (path: keyof Paths) => samples.get(paths[path])?.map(of) ?? [];
      const sides = { ours: values(ours), peer: values(peer), peerName: paths[peer].name };
      return toCase({ ...figure, ...sides, name: `${name}, ${where}: ${figure.name}`, bar });
    });
  });
}

async function measure(
  rig: NamesRig,
  { client, host, port, proxies }: Path,
  { kind, threads }: Pick<Load, "kind" | "threads">,
): Promise<Sample> {
  const ofProxies = () => proxies.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  const before = { proxies: ofProxies(), host: busySeconds() };
  const load = ["/load", kind, `${port}`, `${threads}`, host, `${rig.seconds}`];
  const printed = await runOn(rig, 1, "docker", "exec", client, ...load);
  return {
    ...JSON.parse(printed),
    proxySeconds: ofProxies() - before.proxies,
    hostSeconds: busySeconds() - before.host,
  };
}

/** A running total derived from idle time, since packet processing has no counter of its own. */
function busySeconds(): number {
  return cpus().reduce((sum, { times }) => sum + performance.now() - times.idle, 0) / 1_000;
}
