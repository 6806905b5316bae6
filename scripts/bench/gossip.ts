// The `gossip` benchmark: dissemination, failure detection and idle cost, compared with serf.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Agents } from "./gossip-agents.ts";
import { startSerfAgents } from "./gossip-serf.ts";
import { startSkeinAgents } from "./gossip-skein.ts";
import { cpuSeconds, findPrograms } from "./processes.ts";
import {
  type Bench,
  type BenchOptions,
  type Case,
  describeLoad,
  median,
  toCase,
} from "./report.ts";

type Load = {
  readonly name: string;
  readonly count: number;
  /** Skein nodes per process. A hundred Node processes would overload the host. */
  readonly perProcess: number;
  readonly quietSeconds: number;
};

const loads: readonly Load[] = [
  { name: "3", count: 3, perProcess: 1, quietSeconds: 0 },
  { name: "10", count: 10, perProcess: 1, quietSeconds: 60 },
  { name: "30", count: 30, perProcess: 1, quietSeconds: 60 },
  { name: "100", count: 100, perProcess: 10, quietSeconds: 0 },
];

/** The required speedup over serf for a message to reach the last node. */
const spreadTarget = 5;
/** The required speedup for all nodes to mark a killed node failed. */
const killTarget = 2;
/** A frozen node only times out in both systems, and must be detected no later. */
const freezeTarget = 1;
/** The CPU limit of a node in an idle cluster of ten, in percent of a core. */
const idlePercent = 1;
const convergeTimeoutMs = 240_000;
const failMs = 60_000;
const spreadTimeoutMs = 20_000;
const eventsInRound = 8;
const eventGapMs = 250;
const freezeMs = 1_500;
/** Kills and freezes take ten seconds each, and vary little. */
const maxFailureRounds = 3;
const settleMs = 5_000;

/**
 * Both sides run the same number of nodes on this host, encrypted and with their LAN profile.
 * Skein's run identity, certificates, libp2p and gossip, but no Raft, containers or proxy.
 */
export const gossipBench: Bench = {
  name: "gossip",
  summary: "3, 10, 30 and 100 gossip nodes, compared with as many serf agents",
  loads: loads.map(({ name }) => name),
  defaults: { rounds: 3, seconds: 60 },
  run: runGossipBench,
};

async function runGossipBench(options: BenchOptions): Promise<readonly Case[]> {
  const serf = findPrograms([{ program: "serf", package: "serf" }]).get("serf") ?? "serf";
  const cases: Case[] = [];
  for (const load of loads.filter(({ name }) => options.loads.includes(name))) {
    cases.push(...(await runLoad(load, { serf, options })));
  }
  return cases;
}

type Pair = { readonly ours: Agents; readonly peer: Agents };

async function runLoad(
  load: Load,
  { serf, options }: { readonly serf: string; readonly options: BenchOptions },
): Promise<readonly Case[]> {
  const { log, signal } = options;
  const { count, perProcess } = load;
  await using started = new AsyncDisposableStack();
  const directory = await mkdtemp(join(tmpdir(), "skein-bench-"));
  started.defer(() => rm(directory, { recursive: true, force: true }));
  log(`${count} nodes: ${describeLoad()}`);
  const peerFrom = performance.now();
  const peer = started.use(await startSerfAgents({ serf, count }));
  const peerMs = (await waitUntilAllAlive(peer, signal)) - peerFrom;
  const from = performance.now();
  const ours = started.use(await startSkeinAgents({ count, perProcess, directory }));
  const oursMs = (await waitUntilAllAlive(ours, signal)) - from;
  log(`${count} nodes converged: ours after ${oursMs.toFixed(0)} ms, serf ${peerMs.toFixed(0)} ms`);
  const converged = toCase({
    name: `${count} nodes: from start to convergence`,
    unit: "ms",
    better: "less",
    bar: null,
    ours: [oursMs],
    peer: [peerMs],
    peerName: "serf",
  });
  await sleep(settleMs, undefined, { signal });
  const pair = { ours, peer };
  const cases = [converged, await measureSpread(pair, load, options)];
  if (perProcess > 1) return cases;
  if (load.quietSeconds > 0) cases.push(...(await measureQuiet(pair, load, options)));
  cases.push(await measureThirdFrozen(pair, load, options));
  cases.push(await measureFailure(pair, load, { options, by: "SIGKILL" }));
  cases.push(await measureFailure(pair, load, { options, by: "SIGSTOP" }));
  return cases;
}

async function waitUntilAllAlive(agents: Agents, signal: AbortSignal): Promise<number> {
  const { names, views } = agents;
  return await views.whenAll(names, {
    of: names,
    status: "alive",
    withinMs: convergeTimeoutMs,
    signal,
  });
}

async function measureSpread(pair: Pair, { count }: Load, options: BenchOptions): Promise<Case> {
  const samples: { ours: number[]; peer: number[] } = { ours: [], peer: [] };
  for (let round = 0; round < options.rounds; round += 1) {
    samples.peer.push(await measureSpreadMs(pair.peer, round, options.signal));
    samples.ours.push(await measureSpreadMs(pair.ours, round, options.signal));
  }
  options.log(
    `${count} nodes: a message reaches all after ${formatSamples(samples.ours)} ms, serf ${formatSamples(samples.peer)}`,
  );
  return toCase({
    name: `${count} nodes: message to all`,
    unit: "ms",
    better: "less",
    bar: count <= 30 ? spreadTarget : null,
    ...samples,
    peerName: "serf",
  });
}

async function measureSpreadMs(
  agents: Agents,
  round: number,
  signal: AbortSignal,
): Promise<number> {
  const { names, views } = agents;
  const times: number[] = [];
  for (let event = 0; event < eventsInRound; event += 1) {
    const from = names[(round * eventsInRound + event) % names.length] ?? "";
    const key = `event-${round}-${event}`;
    const others = names.filter((name) => name !== from);
    const sentMs = performance.now();
    agents.broadcast(from, key);
    times.push(
      (await views.whenReceived(others, { key, withinMs: spreadTimeoutMs, signal })) - sentMs,
    );
    await sleep(eventGapMs, undefined, { signal });
  }
  return median(times);
}

async function measureQuiet(
  pair: Pair,
  { count, quietSeconds }: Load,
  { signal, log }: BenchOptions,
): Promise<readonly Case[]> {
  const before = { ours: usage(pair.ours), peer: usage(pair.peer) };
  await sleep(quietSeconds * 1_000, undefined, { signal });
  const percent = (kind: "ours" | "peer") =>
    ((usage(pair[kind]).cpu - before[kind].cpu) / quietSeconds / count) * 100;
  const [ours, peer] = [percent("ours"), percent("peer")];
  log(`${count} nodes: idle, ${ours.toFixed(2)} % of a core a node, serf ${peer.toFixed(2)} %`);
  const idle = { unit: "% of a core", better: "less" } as const;
  const limit = { peer: [idlePercent], peerName: "the limit", bar: count === 10 ? 1 : null };
  return [
    toCase({ name: `${count} nodes: idle, a node`, ...idle, ours: [ours], ...limit }),
    toCase({
      name: `${count} nodes: idle, compared with serf`,
      ...idle,
      ours: [ours],
      peer: [peer],
      peerName: "serf",
      bar: null,
    }),
    noFailures(`${count} nodes: marked failed in ${quietSeconds} idle s`, {
      ours: usage(pair.ours).failures - before.ours.failures,
      peer: usage(pair.peer).failures - before.peer.failures,
    }),
  ];
}

async function measureThirdFrozen(
  pair: Pair,
  { count }: Load,
  { signal, log }: BenchOptions,
): Promise<Case> {
  const failures = { ours: 0, peer: 0 };
  for (const kind of ["ours", "peer"] as const) {
    const agents = pair[kind];
    const before = agents.views.failures;
    const pids = agents.names.slice(0, Math.floor(count / 3)).map((name) => agents.pidOf(name));
    for (const pid of pids) process.kill(pid, "SIGSTOP");
    await sleep(freezeMs);
    for (const pid of pids) process.kill(pid, "SIGCONT");
    await sleep(2 * settleMs, undefined, { signal });
    failures[kind] = agents.views.failures - before;
  }
  log(`${count} nodes: a third frozen for ${freezeMs} ms, marked failed: ${failures.ours}`);
  return noFailures(`${count} nodes: marked failed, a third frozen ${freezeMs} ms`, failures);
}

async function measureFailure(
  pair: Pair,
  { count }: Load,
  { options, by }: { readonly options: BenchOptions; readonly by: "SIGKILL" | "SIGSTOP" },
): Promise<Case> {
  const samples: { ours: number[]; peer: number[] } = { ours: [], peer: [] };
  for (let round = 0; round < Math.min(options.rounds, maxFailureRounds); round += 1) {
    samples.peer.push(await measureDetectionMs(pair.peer, { round, by, signal: options.signal }));
    samples.ours.push(await measureDetectionMs(pair.ours, { round, by, signal: options.signal }));
  }
  const fault = by === "SIGKILL" ? "killed" : "frozen";
  options.log(
    `${count} nodes: ${fault}, failed for all after ${formatSamples(samples.ours)} ms, serf ${formatSamples(samples.peer)}`,
  );
  return toCase({
    name: `${count} nodes: ${fault}, to failed for all`,
    unit: "ms",
    better: "less",
    bar: by === "SIGKILL" ? killTarget : freezeTarget,
    ...samples,
    peerName: "serf",
  });
}

async function measureDetectionMs(
  agents: Agents,
  options: {
    readonly round: number;
    readonly by: "SIGKILL" | "SIGSTOP";
    readonly signal: AbortSignal;
  },
): Promise<number> {
  const { names, views } = agents;
  const { round, by, signal } = options;
  const victim = names[names.length - 1 - (round % names.length)] ?? "";
  const others = names.filter((name) => name !== victim);
  const pid = agents.pidOf(victim);
  const sinceMs = performance.now();
  process.kill(pid, by);
  const expected = { of: [victim], withinMs: failMs, signal };
  try {
    const atMs = await views.whenAll(others, { ...expected, status: "failed" });
    return atMs - sinceMs;
  } finally {
    if (by === "SIGSTOP") process.kill(pid, "SIGCONT");
    else await agents.start(victim);
    await views.whenAll(others, { ...expected, status: "alive" });
    await waitUntilAllAlive(agents, signal);
    await sleep(settleMs);
  }
}

function usage(agents: Agents): { readonly cpu: number; readonly failures: number } {
  const cpu = agents.pids().reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  return { cpu, failures: agents.views.failures };
}

/** A case that allows no false positives, for which a ratio has no meaning. */
function noFailures(name: string, { ours, peer }: { ours: number; peer: number }): Case {
  const holds = ours === 0;
  return {
    case: name,
    unit: "times",
    ours,
    peer,
    peerName: "serf",
    ratio: holds ? 1 : 0,
    spread: holds ? [1, 1] : [0, 0],
    bar: 1,
    holds,
    samples: { ours: [ours], peer: [peer] },
  };
}

function formatSamples(values: readonly number[]): string {
  return values.map((value) => value.toFixed(0)).join(", ");
}
