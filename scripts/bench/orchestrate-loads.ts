// Measures how quickly Skein and Swarm create, heal and update a service.

import { setTimeout as sleep } from "node:timers/promises";
import { UnableToRun } from "./errors.ts";
import { callEngine } from "./orchestrate-engines.ts";
import {
  machineNumbers,
  type OrchestrateRig,
  type ServiceOrder,
  type Side,
  untilQuiet,
  withService,
} from "./orchestrate-sides.ts";
import { type Case, toCase } from "./report.ts";

/** Not slower than Swarm. */
const bar = 1;
const limitMs = 180_000;
/** Per engine. More parallelism is not faster. */
const parallelStarts = 4;
const healReplicas = 5;
/** A container that dies sooner counts as crash-looping. */
const settledRunMs = 2_000;
const updateReplicas = 10;
/** At most 1.6 times Swarm's time, since Swarm does not monitor the first new task. */
const usualUpdateBar = 1 / 1.6;
const updateName = `update of ${updateReplicas}, one at a time, start-first`;
const updateCase = { unit: "ms", better: "less", peerName: "swarm" } as const;

/** Measures from the command until all replicas run, and the same on bare engines. */
export async function measureCreate(
  rig: OrchestrateRig,
  replicas: number,
): Promise<readonly Case[]> {
  const ours: number[] = [];
  const peer: number[] = [];
  const bare: number[] = [];
  const order: ServiceOrder = { replicas, version: "1" };
  const took = async (fromMs: number) => rig.watch.lastStartAtMs - fromMs;
  const turns = [
    async () => peer.push(await withService(rig, { side: rig.swarm, order }, took)),
    async () => ours.push(await withService(rig, { side: rig.ours, order }, took)),
    async () => bare.push(await startBare(rig, replicas)),
  ];
  for (let round = 1; round <= rig.rounds; round += 1) {
    // Alternate the order, because each run's leftovers slow down the next.
    for (const turn of round % 2 === 1 ? turns : turns.toReversed()) await turn();
    rig.say(`${replicas} replicas, round ${round}: ${described({ peer, ours, bare })}`);
  }
  const common = { unit: "ms", better: "less", ours } as const;
  return [
    toCase({ ...common, name: `${replicas} replicas run`, peer, peerName: "swarm", bar }),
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
async function startBare(rig: OrchestrateRig, count: number): Promise<number> {
  const { machines, watch, signal } = rig;
  await untilQuiet(rig);
  const ids = new Map<number, string[]>(machineNumbers.map((machine) => [machine, []]));
  const waiting = Array.from({ length: count }, (_, i) => machineNumbers[i % 3] ?? 1);
  const fromMs = Date.now();
  const worker = async (machine: number, own: number[]) => {
    const socket = machines.engineSocket(machine);
    while (own.pop() !== undefined) {
      const body = { Image: "skein-test/web:1" };
      const create = { method: "POST", path: "/containers/create", body, signal } as const;
      const { Id } = await callEngine<{ readonly Id: string }>(socket, create);
      ids.get(machine)?.push(Id);
      await callEngine(socket, { method: "POST", path: `/containers/${Id}/start`, signal });
    }
  };
  const each = machineNumbers.flatMap((machine) => {
    const own = waiting.filter((other) => other === machine);
    return Array.from({ length: parallelStarts }, () => worker(machine, own));
  });
  await Promise.all(each);
  const what = `${count} bare containers`;
  await watch.until(() => watch.running.length === count, { what, limitMs, signal });
  const tookMs = watch.lastStartAtMs - fromMs;
  const removals = [...ids].map(async ([machine, own]) => {
    for (const id of own) {
      const path = `/containers/${id}?force=1`;
      await callEngine(machines.engineSocket(machine), { method: "DELETE", path, signal });
    }
  });
  await Promise.all(removals);
  return tookMs;
}

/** Measures from the death of a killed container until all replicas run again. */
export async function measureHeal(rig: OrchestrateRig): Promise<readonly Case[]> {
  const samples: { ours: number[]; peer: number[]; patient: number[] } = {
    ours: [],
    peer: [],
    patient: [],
  };
  const order: ServiceOrder = { replicas: healReplicas, version: "1" };
  const heal = () => killOne(rig);
  const { ours, swarm } = rig;
  for (let round = 1; round <= rig.rounds; round += 1) {
    const impatient: ServiceOrder = { ...order, restartDelay: "none" };
    samples.peer.push(await withService(rig, { side: swarm, order: impatient }, heal));
    samples.ours.push(await withService(rig, { side: ours, order }, heal));
    samples.patient.push(await withService(rig, { side: swarm, order }, heal));
    rig.say(`heal, round ${round}: ${described(samples)}`);
  }
  const common = { unit: "ms", better: "less", ours: samples.ours, peerName: "swarm" } as const;
  const name = "container killed to all running again";
  return [
    toCase({ ...common, name: `${name}, no restart delay`, peer: samples.peer, bar }),
    toCase({ ...common, name: `${name}, defaults`, peer: samples.patient, bar: null }),
  ];
}

async function killOne({ machines, watch, signal }: OrchestrateRig): Promise<number> {
  await sleep(settledRunMs, undefined, { signal });
  const count = watch.running.length;
  const victim = watch.running[0];
  if (victim === undefined) throw new UnableToRun("There is nothing to kill.");
  const before = watch.lastStartAtMs;
  const path = `/containers/${victim.id}/kill`;
  await callEngine(machines.engineSocket(victim.machine), { method: "POST", path, signal });
  const isHealed = () => watch.running.length === count && watch.lastStartAtMs > before;
  await watch.until(isHealed, { what: "the killed container is replaced", limitMs, signal });
  return watch.lastStartAtMs - watch.lastDeathAtMs;
}

/** Measures from the command until the last old container has exited. */
export async function measureUpdate(rig: OrchestrateRig): Promise<readonly Case[]> {
  const ours: number[] = [];
  const peer: number[] = [];
  for (let round = 1; round <= rig.rounds; round += 1) {
    peer.push(await update(rig, rig.swarm, { monitorSeconds: 0 }));
    ours.push(await update(rig, rig.ours, { monitorSeconds: 0 }));
    rig.say(`update, round ${round}: ${described({ peer, ours })}`);
  }
  return [toCase({ ...updateCase, name: `${updateName}, monitor 0 s`, ours, peer, bar })];
}

/** Measures an update with each orchestrator's default settings. */
export async function measureUsualUpdate(rig: OrchestrateRig): Promise<readonly Case[]> {
  const ours: number[] = [];
  const peer: number[] = [];
  const how = { isUpdatedByDefaults: true } as const;
  for (let round = 1; round <= rig.rounds; round += 1) {
    peer.push(await update(rig, rig.swarm, how));
    ours.push(await update(rig, rig.ours, how));
    rig.say(`update with defaults, round ${round}: ${described({ peer, ours })}`);
  }
  const name = `update of ${updateReplicas} with defaults`;
  return [toCase({ ...updateCase, name, ours, peer, bar: usualUpdateBar })];
}

async function update(
  rig: OrchestrateRig,
  side: Side,
  how: Pick<ServiceOrder, "monitorSeconds" | "isUpdatedByDefaults">,
): Promise<number> {
  const { watch, signal } = rig;
  const order: ServiceOrder = { replicas: updateReplicas, version: "1", ...how };
  return await withService(rig, { side, order }, async () => {
    await sleep(rig.seconds * 1_000, undefined, { signal });
    const old = new Set(watch.running.map(({ image }) => image));
    const fromMs = Date.now();
    await side.update({ ...order, version: "2" });
    const isDone = () =>
      watch.running.length === updateReplicas &&
      watch.running.every(({ image }) => !old.has(image));
    await watch.until(isDone, { what: `${side.name} has updated all`, limitMs, signal });
    return watch.lastDeathAtMs - fromMs;
  });
}

/** Formats the latest sample of each series. */
export function described(samples: Readonly<Record<string, readonly number[]>>): string {
  return Object.entries(samples)
    .map(
      ([name, values]) =>
        `${name === "peer" ? "swarm" : name} ${Math.round(values.at(-1) ?? 0)} ms`,
    )
    .join(", ");
}
