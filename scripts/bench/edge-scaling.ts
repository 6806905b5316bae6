// Measures how quickly autoscaling follows load, and the latency of waking from zero replicas.

import { setTimeout as sleep } from "node:timers/promises";
import { listScalingEvents, startClients } from "../../test/e2e/autoscale/load.ts";
import { type ClusterTestbed, image, runOn } from "./cluster-testbed.ts";
import { createClient, down, hostNumbers, up, waitForService } from "./edge-testbed.ts";
import { UnableToRun } from "./errors.ts";
import { limitCase, neverCase } from "./limit-case.ts";
import { callEngine } from "./orchestrate-engines.ts";
import { type Case, median } from "./report.ts";

const windowMs = 5_000;
const cooldownMs = 10_000;
const wakeMarginMs = 200;
const burstClients = 500;
const otherProjects = 8;
/** The ports of new containers are polled more often at first. */
const settleMs = 15_000;
/** Client counts: a single client, and a few that hit all nodes at once. */
const clientCounts = [1, 8] as const;

/**
 * `minPeak` is the fewest replicas acceptable for 200 clients. Clients share cores with the
 * engines, so only slow requests keep the concurrency at 200 while containers start.
 */
const targets = [
  { name: "concurrency", path: "wait", rule: { min: 1, max: 12, concurrency: 20 }, minPeak: 9 },
  { name: "cpu", path: "work", rule: { min: 2, max: 5, cpu: "50%" }, minPeak: 5 },
] as const;

const app = (autoscale: object) => ({
  image,
  command: "/app",
  ports: ["8001:80"],
  "x-autoscale": autoscale,
  deploy: { update_config: { monitor: "0s" }, resources: { reservations: { cpus: "0.1" } } },
});

/** Ramps from 2 clients to 200 and back, once per kind of scaling target. */
export async function measureAutoscaling(testbed: ClusterTestbed): Promise<readonly Case[]> {
  const cases: Case[] = [];
  for (const target of targets) cases.push(...(await measureRamp(testbed, target)));
  return cases;
}

async function measureRamp(
  testbed: ClusterTestbed,
  { name, path, rule, minPeak }: (typeof targets)[number],
) {
  const { hosts, signal } = testbed;
  await up(testbed, name, app({ ...rule, window: `${windowMs}ms`, cooldown: `${cooldownMs}ms` }));
  const { input, results } = startClients(hosts, 0, `8001/${path}`, hostNumbers);
  input.write("2\n");
  await sleep(windowMs, undefined, { signal });
  const roseAtMs = Date.now();
  input.write("200\n");
  await waitForService(
    testbed,
    name,
    ({ running, desired }) => running >= minPeak && running === desired,
  );
  const upMs = Date.now() - roseAtMs;
  await sleep(cooldownMs, undefined, { signal });
  const fellAtMs = Date.now();
  input.write("2\n");
  await waitForService(testbed, name, ({ desired }) => desired === rule.min);
  const downMs = Date.now() - fellAtMs;
  input.end();
  const { failures } = await results;
  const steps = await listScalingEvents(createClient(testbed), name, signal);
  testbed.log(
    `${name}: ${steps.map(({ to, atMs }) => `${to} at ${atMs - roseAtMs} ms`).join(", ")}`,
  );
  await down(testbed, name);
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
export async function measureWakingBesideOthers(testbed: ClusterTestbed): Promise<readonly Case[]> {
  const names = Array.from({ length: otherProjects }, (_, i) => `other${i}`);
  const deploy = { replicas: hostNumbers.length, update_config: { monitor: "0s" } };
  for (const name of names) await up(testbed, name, { image, command: "/app", deploy });
  await sleep(settleMs, undefined, { signal: testbed.signal });
  const cases = await measureWaking(testbed, "wake-beside");
  for (const name of names) await down(testbed, name);
  return cases;
}

/** Each round wakes the service through each node, and times a bare start on each engine. */
export async function measureWaking(
  testbed: ClusterTestbed,
  load = "wake",
): Promise<readonly Case[]> {
  const name = "sleeper";
  await up(testbed, name, app({ min: 0, max: 1, idle: "1s", window: "1s" }));
  const untilAsleep = () =>
    waitForService(testbed, name, (each) => each.isAsleep && each.stopping === 0);
  const woken = clientCounts.map((count) => ({ count, times: [] as number[] }));
  const bare: number[] = [];
  for (const on of Array.from({ length: testbed.rounds }, () => hostNumbers).flat()) {
    await untilAsleep();
    bare.push(await measureBareStartMs(testbed, on));
    testbed.log(`m${on}: a bare engine start listens after ${bare.at(-1)} ms`);
    for (const { count, times } of woken) {
      await untilAsleep();
      times.push(await measureFirstResponseMs(testbed, count, count === 1 ? [on] : hostNumbers));
    }
  }
  await untilAsleep();
  const { answered } = await startClients(testbed.hosts, burstClients, "8001/", [2]).results;
  await down(testbed, name);
  const bound = { unit: "ms", limit: median(bare) + wakeMarginMs };
  return [
    ...woken.map(({ count, times }) =>
      limitCase(`${load}: first response to ${count}`, times, bound),
    ),
    neverCase(`${load}: unanswered of ${burstClients}`, burstClients - answered),
  ];
}

async function measureFirstResponseMs(
  testbed: ClusterTestbed,
  count: number,
  on: readonly number[],
): Promise<number> {
  const { first, failures } = await startClients(testbed.hosts, count, "8001/", on).results;
  if (first === undefined) throw new UnableToRun(`The service did not wake: ${failures}`);
  const { askedAtMs, listensAtMs, answeredAtMs } = first;
  testbed.log(
    `${count} clients: listens after ${listensAtMs - askedAtMs} ms, responds after ${answeredAtMs - askedAtMs} ms`,
  );
  return answeredAtMs - askedAtMs;
}

/** Measures from the first engine request until the program listens. */
async function measureBareStartMs(testbed: ClusterTestbed, on: number): Promise<number> {
  const post = <T>(path: string, body?: object) =>
    callEngine<T>(testbed.hosts.engineSocket(on), {
      method: "POST",
      path: `/containers/${path}`,
      body,
    });
  const fromMs = Date.now();
  const { Id } = await post<{ Id: string }>("create", { Image: image, Cmd: ["/app"] });
  await post(`${Id}/start`);
  await runOn(testbed, on, "docker", "stop", Id);
  return Number(await runOn(testbed, on, "docker", "logs", Id)) - fromMs;
}
