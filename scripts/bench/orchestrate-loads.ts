// Measures how quickly Skein and Swarm create, heal and update a service.

import { setTimeout as sleep } from "node:timers/promises";
import { UnableToRun } from "./errors.ts";
import { callEngine } from "./orchestrate-engines.ts";
import {
  type BenchService,
  hostNumbers,
  type OrchestrateTestbed,
  type Orchestrator,
  untilQuiet,
  withService,
} from "./orchestrate-testbed.ts";
import { type Case, toCase } from "./report.ts";

/** Not slower than Swarm. */
const target = 1;
const limitMs = 180_000;
/** Per engine. More parallelism is not faster. */
const parallelStarts = 4;
const healReplicas = 5;
/** A container that dies sooner counts as crash-looping. */
const settledRunMs = 2_000;
const updateReplicas = 10;
/** At most 1.6 times Swarm's time, since Swarm does not monitor the first new task. */
const defaultUpdateTarget = 1 / 1.6;
const updateName = `update of ${updateReplicas}, one at a time, start-first`;
const updateCase = { unit: "ms", better: "less", peerName: "swarm" } as const;

/** Measures from the command until all replicas run, and the same on bare engines. */
export async function measureCreate(
  testbed: OrchestrateTestbed,
  replicas: number,
): Promise<readonly Case[]> {
  const ours: number[] = [];
  const peer: number[] = [];
  const bare: number[] = [];
  const spec: BenchService = { replicas, version: "1" };
  const took = async (fromMs: number) => testbed.watch.lastStartAtMs - fromMs;
  const turns = [
    async () => peer.push(await withService(testbed, { side: testbed.swarm, spec }, took)),
    async () => ours.push(await withService(testbed, { side: testbed.ours, spec }, took)),
    async () => bare.push(await startBare(testbed, replicas)),
  ];
  for (let round = 1; round <= testbed.rounds; round += 1) {
    // Alternate the order, because each run's leftovers slow down the next.
    for (const turn of round % 2 === 1 ? turns : turns.toReversed()) await turn();
    testbed.log(`${replicas} replicas, round ${round}: ${formatLatest({ peer, ours, bare })}`);
  }
  const common = { unit: "ms", better: "less", ours } as const;
  return [
    toCase({ ...common, name: `${replicas} replicas run`, peer, peerName: "swarm", bar: target }),
    toCase({
      ...common,
      name: `${replicas} replicas run, compared with bare engines`,
      peer: bare,
      peerName: "bare",
      bar: null,
    }),
  ];
}

/** Only creates and starts containers, on all engines in parallel. */
async function startBare(testbed: OrchestrateTestbed, count: number): Promise<number> {
  const { hosts, watch, signal } = testbed;
  await untilQuiet(testbed);
  const ids = new Map<number, string[]>(hostNumbers.map((host) => [host, []]));
  const waiting = Array.from({ length: count }, (_, i) => hostNumbers[i % 3] ?? 1);
  const fromMs = Date.now();
  const worker = async (host: number, own: number[]) => {
    const socket = hosts.engineSocket(host);
    while (own.pop() !== undefined) {
      const body = { Image: "skein-test/web:1" };
      const create = { method: "POST", path: "/containers/create", body, signal } as const;
      const { Id } = await callEngine<{ readonly Id: string }>(socket, create);
      ids.get(host)?.push(Id);
      await callEngine(socket, { method: "POST", path: `/containers/${Id}/start`, signal });
    }
  };
  const each = hostNumbers.flatMap((host) => {
    const own = waiting.filter((other) => other === host);
    return Array.from({ length: parallelStarts }, () => worker(host, own));
  });
  await Promise.all(each);
  const what = `${count} bare containers`;
  await watch.until(() => watch.running.length === count, { what, limitMs, signal });
  const tookMs = watch.lastStartAtMs - fromMs;
  const removals = [...ids].map(async ([host, own]) => {
    for (const id of own) {
      const path = `/containers/${id}?force=1`;
      await callEngine(hosts.engineSocket(host), { method: "DELETE", path, signal });
    }
  });
  await Promise.all(removals);
  return tookMs;
}

/** Measures from the death of a killed container until all replicas run again. */
export async function measureHeal(testbed: OrchestrateTestbed): Promise<readonly Case[]> {
  const samples: { ours: number[]; peer: number[]; swarmDefaults: number[] } = {
    ours: [],
    peer: [],
    swarmDefaults: [],
  };
  const spec: BenchService = { replicas: healReplicas, version: "1" };
  const heal = () => killOne(testbed);
  const { ours, swarm } = testbed;
  for (let round = 1; round <= testbed.rounds; round += 1) {
    const withoutDelay: BenchService = { ...spec, restartDelay: "none" };
    samples.peer.push(await withService(testbed, { side: swarm, spec: withoutDelay }, heal));
    samples.ours.push(await withService(testbed, { side: ours, spec }, heal));
    samples.swarmDefaults.push(await withService(testbed, { side: swarm, spec }, heal));
    testbed.log(`heal, round ${round}: ${formatLatest(samples)}`);
  }
  const common = { unit: "ms", better: "less", ours: samples.ours, peerName: "swarm" } as const;
  const name = "container killed to all running again";
  return [
    toCase({ ...common, name: `${name}, no restart delay`, peer: samples.peer, bar: target }),
    toCase({ ...common, name: `${name}, defaults`, peer: samples.swarmDefaults, bar: null }),
  ];
}

async function killOne({ hosts, watch, signal }: OrchestrateTestbed): Promise<number> {
  await sleep(settledRunMs, undefined, { signal });
  const count = watch.running.length;
  const victim = watch.running[0];
  if (victim === undefined) throw new UnableToRun("There is nothing to kill.");
  const before = watch.lastStartAtMs;
  const path = `/containers/${victim.id}/kill`;
  await callEngine(hosts.engineSocket(victim.host), { method: "POST", path, signal });
  const isHealed = () => watch.running.length === count && watch.lastStartAtMs > before;
  await watch.until(isHealed, { what: "the killed container is replaced", limitMs, signal });
  return watch.lastStartAtMs - watch.lastDeathAtMs;
}

/** Measures from the command until the last old container has exited. */
export async function measureUpdate(testbed: OrchestrateTestbed): Promise<readonly Case[]> {
  const ours: number[] = [];
  const peer: number[] = [];
  for (let round = 1; round <= testbed.rounds; round += 1) {
    peer.push(await update(testbed, testbed.swarm, { monitorSeconds: 0 }));
    ours.push(await update(testbed, testbed.ours, { monitorSeconds: 0 }));
    testbed.log(`update, round ${round}: ${formatLatest({ peer, ours })}`);
  }
  return [toCase({ ...updateCase, name: `${updateName}, monitor 0 s`, ours, peer, bar: target })];
}

/** Measures an update with each orchestrator's default settings. */
export async function measureDefaultUpdate(testbed: OrchestrateTestbed): Promise<readonly Case[]> {
  const ours: number[] = [];
  const peer: number[] = [];
  const options = { isUpdatedByDefaults: true } as const;
  for (let round = 1; round <= testbed.rounds; round += 1) {
    peer.push(await update(testbed, testbed.swarm, options));
    ours.push(await update(testbed, testbed.ours, options));
    testbed.log(`update with defaults, round ${round}: ${formatLatest({ peer, ours })}`);
  }
  const name = `update of ${updateReplicas} with defaults`;
  return [toCase({ ...updateCase, name, ours, peer, bar: defaultUpdateTarget })];
}

async function update(
  testbed: OrchestrateTestbed,
  side: Orchestrator,
  options: Pick<BenchService, "monitorSeconds" | "isUpdatedByDefaults">,
): Promise<number> {
  const { watch, signal } = testbed;
  const spec: BenchService = { replicas: updateReplicas, version: "1", ...options };
  return await withService(testbed, { side, spec }, async () => {
    await sleep(testbed.seconds * 1_000, undefined, { signal });
    const old = new Set(watch.running.map(({ image }) => image));
    const fromMs = Date.now();
    await side.update({ ...spec, version: "2" });
    const isDone = () =>
      watch.running.length === updateReplicas &&
      watch.running.every(({ image }) => !old.has(image));
    await watch.until(isDone, { what: `${side.name} has updated all`, limitMs, signal });
    return watch.lastDeathAtMs - fromMs;
  });
}

/** Formats the latest sample of each series. */
export function formatLatest(samples: Readonly<Record<string, readonly number[]>>): string {
  return Object.entries(samples)
    .map(
      ([name, values]) =>
        `${name === "peer" ? "swarm" : name} ${Math.round(values.at(-1) ?? 0)} ms`,
    )
    .join(", ");
}
