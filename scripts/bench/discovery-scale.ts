// Measures the idle CPU and memory cost of service discovery with 300 services.

import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { ApiClient } from "../../src/api/client/client.ts";
import { createApiClient } from "../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../src/api/client/io/http-transport.ts";
import {
  type ClusterTestbed,
  findProcessOn,
  image,
  importLoad,
  runOn,
  startCluster,
} from "./cluster-testbed.ts";
import { UnableToRun } from "./errors.ts";
import { retryUntilSuccess } from "./orchestrate-testbed.ts";
import { cpuSeconds, residentMib } from "./processes.ts";
import { type Case, toCase } from "./report.ts";

const projects = 10;
const servicesEach = 30;
const replicas = 3;
const limitMb = 30;
/** The minute-to-minute variation of an idle daemon, in percent of a core. */
const noisePercent = 0.2;
/** Rounds are this many times longer, so that an idle daemon uses a measurable number of ticks. */
const roundFactor = 10;

/** Time for the JIT to settle, and for the faster polling of new tasks to end. */
const settleMs = 180_000;

/**
 * Uses three idle nodes. Two run 90 containers each: one with discovery, the other without it and
 * with unnetworked containers, whose ports are not watched. The leader runs the other tasks as
 * processes, because 900 containers are too many for one host.
 */
export async function measureDiscoveryScale(testbed: ClusterTestbed): Promise<readonly Case[]> {
  await startCluster(testbed, [["--runtime=process"], [], ["--names=off"]]);
  await importLoad(testbed, [2, 3]);
  const [enabled, disabled] = [
    await findProcessOn(testbed, 2, "daemon"),
    await findProcessOn(testbed, 3, "daemon"),
  ];
  const proxy = await findProcessOn(testbed, 2, "proxy");
  const emptyMib = residentMib(proxy);
  await deploy(testbed);
  await sleep(settleMs, undefined, { signal: testbed.signal });
  const seconds = roundFactor * testbed.seconds;
  const measurePercent = async (pid: number) => {
    const before = cpuSeconds(pid);
    await sleep(seconds * 1_000, undefined, { signal: testbed.signal });
    return ((cpuSeconds(pid) - before) / seconds) * 100;
  };
  const rounds = [];
  for (let round = 1; round <= testbed.rounds; round++) {
    const [on, off] = await Promise.all([measurePercent(enabled), measurePercent(disabled)]);
    const { leader } = await createClient(testbed).call("status", { signal: testbed.signal });
    const addedMb = ((residentMib(proxy) - emptyMib) * 2 ** 20) / 1e6;
    const [a, b, c] = [on, off, addedMb].map((value) => value.toFixed(2));
    testbed.log(
      `scale, round ${round}: ${a} % with discovery, ${b} % without; ${c} MB more in the proxy`,
    );
    // A leader has extra work that would distort the comparison.
    if (leader === "m1") rounds.push({ on, off, addedMb });
    else testbed.log(`scale, round ${round} does not count: ${leader ?? "no node"} leads, not m1`);
  }
  if (rounds.length === 0) throw new UnableToRun("This host is too busy to keep m1 the leader.");
  testbed.log(
    `scale: discovery adds ${formatMean(rounds.map(({ on, off }) => on - off))} % of a core`,
  );
  const common = { better: "less", bar: 1 } as const;
  return [
    toCase({
      ...common,
      name: "scale: memory added to the proxy",
      unit: "MB",
      ours: rounds.map(({ addedMb }) => addedMb),
      peer: rounds.map(() => limitMb),
      peerName: "the limit",
    }),
    toCase({
      ...common,
      name: "scale: an idle daemon",
      unit: "% of a core",
      ours: rounds.map(({ on }) => on),
      peer: rounds.map(({ off }) => off + noisePercent),
      peerName: `discovery off + ${noisePercent} =`,
    }),
  ];
}

/** Formats the mean with its standard error. */
function formatMean(values: readonly number[]): string {
  const meanOf = (all: readonly number[]) => all.reduce((sum, each) => sum + each) / all.length;
  const mean = meanOf(values);
  if (values.length < 2) return mean.toFixed(2);
  const variance = meanOf(values.map((each) => (each - mean) ** 2)) / (values.length - 1);
  return `${mean.toFixed(2)} ± ${Math.sqrt(variance).toFixed(2)}`;
}

function createClient({ hosts }: ClusterTestbed): ApiClient {
  return createApiClient(socketTransport(hosts.pathOf(1, "/run/skein/skein.sock")));
}

async function deploy(testbed: ClusterTestbed): Promise<void> {
  const file = join(testbed.directory, "scale.yaml");
  for (let project = 0; project < projects; project++) {
    const host = [2, 3][project] ?? 1;
    const services = Object.fromEntries(
      Array.from({ length: servicesEach }, (_, i) => [
        `s${i}`,
        serviceOn(testbed, host, 8_000 + i),
      ]),
    );
    await writeFile(file, JSON.stringify({ name: `p${project}`, services }));
    await runOn(testbed, 1, testbed.skein, "up", "--no-wait", "-f", file);
    // Starting all projects at once would starve the voters on a small host.
    await untilRunning(testbed, (project + 1) * servicesEach);
    testbed.log(`scale, project ${project + 1} of ${projects} runs`);
  }
}

async function untilRunning(testbed: ClusterTestbed, services: number): Promise<void> {
  const allRun = async () => {
    const list = await createClient(testbed).call("listServices", { signal: testbed.signal });
    const whole = list.filter(({ running }) => running === replicas).length;
    if (whole < services) throw new Error(`only ${whole} do`);
  };
  await retryUntilSuccess("Not all services run", allRun, {
    limitMs: 600_000,
    signal: testbed.signal,
  });
}

function serviceOn({ load }: ClusterTestbed, host: number, port: number): object {
  const placed = {
    deploy: { replicas, placement: { constraints: [`node.hostname == m${host}`] } },
  };
  if (host === 1)
    return {
      ...placed,
      image: "sh",
      command: ["-c", `exec ${load} serve $$PORT 1`],
      expose: [port],
    };
  const command = ["/load", "serve", `${port}`, "1"];
  return { ...placed, image, command, ...(host === 3 && { network_mode: "none" }) };
}
