// Measures how quickly autoscaling follows load, and the latency of waking from zero replicas.

import { setTimeout as sleep } from "node:timers/promises";
import { startClients, stepsOf } from "../../test/e2e/autoscale/load.ts";
import { apiOf, down, numbers, untilService, up } from "./edge-rig.ts";
import { UnableToRun } from "./errors.ts";
import { limitCase, neverCase } from "./limit-case.ts";
import { image, type NamesRig, runOn } from "./names-rig.ts";
import { callEngine } from "./orchestrate-engines.ts";
import { type Case, median } from "./report.ts";

const windowMs = 5_000;
const cooldownMs = 10_000;
const wakeMarginMs = 200;
const crowd = 500;
const otherProjects = 8;
/** The ports of new containers are polled more often at first. */
const settleMs = 15_000;
/** Client counts: a single client, and a few that hit all nodes at once. */
const callers = [1, 8] as const;

/**
 * `minPeak` is the fewest replicas acceptable for 200 clients. Clients share cores with the
 * engines, so only slow requests keep the concurrency at 200 while containers start.
 */
const targets = [
  { name: "concurrency", path: "wait", rule: { min: 1, max: 12, concurrency: 20 }, most: 9 },
  { name: "cpu", path: "work", rule: { min: 2, max: 5, cpu: "50%" }, most: 5 },
] as const;

const app = (autoscale: object) => ({
  image,
  command: "/app",
  ports: ["8001:80"],
  "x-autoscale": autoscale,
  deploy: { update_config: { monitor: "0s" }, resources: { reservations: { cpus: "0.1" } } },
});

/** Ramps from 2 clients to 200 and back, once per kind of scaling target. */
export async function measureFollowing(rig: NamesRig): Promise<readonly Case[]> {
  const cases: Case[] = [];
  for (const target of targets) cases.push(...(await follow(rig, target)));
  return cases;
}

async function follow(rig: NamesRig, { name, path, rule, most }: (typeof targets)[number]) {
  const { machines, signal } = rig;
  await up(rig, name, app({ ...rule, window: `${windowMs}ms`, cooldown: `${cooldownMs}ms` }));
  const { input, tally } = startClients(machines, 0, `8001/${path}`, numbers);
  input.write("2\n");
  await sleep(windowMs, undefined, { signal });
  const roseAtMs = Date.now();
  input.write("200\n");
  await untilService(rig, name, ({ running, desired }) => running >= most && running === desired);
  const upMs = Date.now() - roseAtMs;
  await sleep(cooldownMs, undefined, { signal });
  const fellAtMs = Date.now();
  input.write("2\n");
  await untilService(rig, name, ({ desired }) => desired === rule.min);
  const downMs = Date.now() - fellAtMs;
  input.end();
  const { failures } = await tally;
  const steps = await stepsOf(apiOf(rig), name, signal);
  rig.say(`${name}: ${steps.map(({ to, atMs }) => `${to} at ${atMs - roseAtMs} ms`).join(", ")}`);
  await down(rig, name);
  const wrong = steps.filter(({ from, to, atMs }) => (atMs < fellAtMs ? to < from : to > from));
  return [
    limitCase(`${name}: until all serve`, [upMs], { unit: "ms", limit: 2 * windowMs }),
    limitCase(`${name}: until scaled down`, [downMs], {
      unit: "ms",
      limit: cooldownMs + windowMs,
    }),
    neverCase(`${name}: steps against the load`, wrong.length),
    neverCase(`${name}: failed requests`, failures.length),
  ];
}

/** With other projects on the node, a start also waits for its network isolation rules. */
export async function measureWakingBesideOthers(rig: NamesRig): Promise<readonly Case[]> {
  const names = Array.from({ length: otherProjects }, (_, i) => `other${i}`);
  const deploy = { replicas: numbers.length, update_config: { monitor: "0s" } };
  for (const name of names) await up(rig, name, { image, command: "/app", deploy });
  await sleep(settleMs, undefined, { signal: rig.signal });
  const cases = await measureWaking(rig, "wake-beside");
  for (const name of names) await down(rig, name);
  return cases;
}

/** Each round wakes the service through each node, and times a bare start on each engine. */
export async function measureWaking(rig: NamesRig, load = "wake"): Promise<readonly Case[]> {
  const name = "sleeper";
  await up(rig, name, app({ min: 0, max: 1, idle: "1s", window: "1s" }));
  const untilAsleep = () => untilService(rig, name, (each) => each.isAsleep && each.stopping === 0);
  const woken = callers.map((count) => ({ count, times: [] as number[] }));
  const bare: number[] = [];
  for (const on of Array.from({ length: rig.rounds }, () => numbers).flat()) {
    await untilAsleep();
    bare.push(await bareStartMs(rig, on));
    rig.say(`m${on}: a bare engine start listens after ${bare.at(-1)} ms`);
    for (const { count, times } of woken) {
      await untilAsleep();
      times.push(await firstAnswerMs(rig, count, count === 1 ? [on] : numbers));
    }
  }
  await untilAsleep();
  const { answered } = await startClients(rig.machines, crowd, "8001/", [2]).tally;
  await down(rig, name);
  const bound = { unit: "ms", limit: median(bare) + wakeMarginMs };
  return [
    ...woken.map(({ count, times }) =>
      limitCase(`${load}: first response to ${count}`, times, bound),
    ),
    neverCase(`${load}: unanswered of ${crowd}`, crowd - answered),
  ];
}

async function firstAnswerMs(rig: NamesRig, count: number, on: readonly number[]): Promise<number> {
  const { first, failures } = await startClients(rig.machines, count, "8001/", on).tally;
  if (first === undefined) throw new UnableToRun(`The service did not wake: ${failures}`);
  const { askedAtMs, listensAtMs, answeredAtMs } = first;
  rig.say(
    `${count} clients: listens after ${listensAtMs - askedAtMs} ms, responds after ${answeredAtMs - askedAtMs} ms`,
  );
  return answeredAtMs - askedAtMs;
}

/** Measures from the first engine request until the program listens. */
async function bareStartMs(rig: NamesRig, on: number): Promise<number> {
  const post = <T>(path: string, body?: object) =>
    callEngine<T>(rig.machines.engineSocket(on), {
      method: "POST",
      path: `/containers/${path}`,
      body,
    });
  const fromMs = Date.now();
  const { Id } = await post<{ Id: string }>("create", { Image: image, Cmd: ["/app"] });
  await post(`${Id}/start`);
  await runOn(rig, on, "docker", "stop", Id);
  return Number(await runOn(rig, on, "docker", "logs", Id)) - fromMs;
}
