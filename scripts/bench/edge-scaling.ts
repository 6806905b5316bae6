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
/** The ports of new containers are looked at more often at first. */
const settleMs = 15_000;
/** One person, and a few who ask all machines at once. */
const callers = [1, 8] as const;

/**
 * `most` is the least that 200 clients may be left with. They share their cores with the engines:
 * only requests that last are still 200 at a time while containers start.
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

/** From 2 clients to 200 and back, once for each kind of target. */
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
    limitCase(`${name}: until all are let go`, [downMs], {
      unit: "ms",
      limit: cooldownMs + windowMs,
    }),
    neverCase(`${name}: steps against the load`, wrong.length),
    neverCase(`${name}: failed requests`, failures.length),
  ];
}

/** Beside other projects a start waits for the rules that keep it from them. */
export async function measureWakingBesideOthers(rig: NamesRig): Promise<readonly Case[]> {
  const names = Array.from({ length: otherProjects }, (_, i) => `other${i}`);
  const deploy = { replicas: numbers.length, update_config: { monitor: "0s" } };
  for (const name of names) await up(rig, name, { image, command: "/app", deploy });
  await sleep(settleMs, undefined, { signal: rig.signal });
  const cases = await measureWaking(rig, "wake-beside");
  for (const name of names) await down(rig, name);
  return cases;
}

/** In each round, a request to each machine, and a start by each engine alone. */
export async function measureWaking(rig: NamesRig, load = "wake"): Promise<readonly Case[]> {
  const name = "sleeper";
  await up(rig, name, app({ min: 0, max: 1, idle: "1s", window: "1s" }));
  const untilAsleep = () => untilService(rig, name, (each) => each.isAsleep && each.stopping === 0);
  const woken = callers.map((count) => ({ count, times: [] as number[] }));
  const bare: number[] = [];
  for (const on of Array.from({ length: rig.rounds }, () => numbers).flat()) {
    await untilAsleep();
    bare.push(await bareStartMs(rig, on));
    rig.say(`m${on}: by the engine alone it listens after ${bare.at(-1)} ms`);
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
      limitCase(`${load}: first answer to ${count}`, times, bound),
    ),
    neverCase(`${load}: unanswered of ${crowd}`, crowd - answered),
  ];
}

async function firstAnswerMs(rig: NamesRig, count: number, on: readonly number[]): Promise<number> {
  const { first, failures } = await startClients(rig.machines, count, "8001/", on).tally;
  if (first === undefined) throw new UnableToRun(`It does not wake: ${failures}`);
  const { askedAtMs, listensAtMs, answeredAtMs } = first;
  rig.say(
    `asked by ${count}: listens after ${listensAtMs - askedAtMs} ms, answers after ${answeredAtMs - askedAtMs} ms`,
  );
  return answeredAtMs - askedAtMs;
}

/** From the first word to the engine until the program listens. */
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
