import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { ApiClient } from "../../src/api/client/client.ts";
import { createApiClient } from "../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../src/api/client/io/http-transport.ts";
import { UnableToRun } from "./errors.ts";
import { image, importLoad, type NamesRig, processOn, runOn, startCluster } from "./names-rig.ts";
import { untilWorks } from "./orchestrate-sides.ts";
import { cpuSeconds, residentMib } from "./processes.ts";
import { type Case, toCase } from "./report.ts";

const projects = 10;
const servicesEach = 30;
const replicas = 3;
const limitMb = 30;
/** Of a core: what an idle daemon differs by from one minute to the next. */
const noisePercent = 0.2;
/** An idle daemon takes some clock ticks in a round only when that is so much longer than others. */
const roundFactor = 10;

/** In which Node still compiles what runs often, and young tasks are looked at more often. */
const settleMs = 180_000;

/**
 * Three machines that run 300 services and have nothing to do. Two run 90 containers each: one with
 * names, the other with names off and containers without a network, whose ports nobody watches. All
 * other tasks are processes of the leader: 900 containers would be too many for one host.
 */
export async function measureCrowd(rig: NamesRig): Promise<readonly Case[]> {
  await startCluster(rig, [["--runtime=process"], [], ["--names=off"]]);
  await importLoad(rig, [2, 3]);
  const [named, nameless] = [await processOn(rig, 2, "daemon"), await processOn(rig, 3, "daemon")];
  const proxy = await processOn(rig, 2, "proxy");
  const emptyMib = residentMib(proxy);
  await deploy(rig);
  await sleep(settleMs, undefined, { signal: rig.signal });
  const seconds = roundFactor * rig.seconds;
  const percentOf = async (pid: number) => {
    const before = cpuSeconds(pid);
    await sleep(seconds * 1_000, undefined, { signal: rig.signal });
    return ((cpuSeconds(pid) - before) / seconds) * 100;
  };
  const rounds = [];
  for (let round = 1; round <= rig.rounds; round++) {
    const [on, off] = await Promise.all([percentOf(named), percentOf(nameless)]);
    const { leader } = await apiOf(rig).call("status", { signal: rig.signal });
    const addedMb = ((residentMib(proxy) - emptyMib) * 2 ** 20) / 1e6;
    const [a, b, c] = [on, off, addedMb].map((value) => value.toFixed(2));
    rig.say(`crowd, round ${round}: ${a} % with names, ${b} % without; ${c} MB more in the proxy`);
    // A leader has other work, with names or without.
    if (leader === "m1") rounds.push({ on, off, addedMb });
    else rig.say(`crowd, round ${round} does not count: ${leader ?? "nobody"} leads, not m1`);
  }
  if (rounds.length === 0) throw new UnableToRun("This host is too busy to keep m1 the leader.");
  rig.say(`crowd: with names ${meanText(rounds.map(({ on, off }) => on - off))} % of a core more`);
  const common = { better: "less", bar: 1 } as const;
  return [
    toCase({
      ...common,
      name: "crowd: memory added to the proxy",
      unit: "MB",
      ours: rounds.map(({ addedMb }) => addedMb),
      peer: rounds.map(() => limitMb),
      peerName: "the limit",
    }),
    toCase({
      ...common,
      name: "crowd: an idle daemon",
      unit: "% of a core",
      ours: rounds.map(({ on }) => on),
      peer: rounds.map(({ off }) => off + noisePercent),
      peerName: `names off + ${noisePercent} =`,
    }),
  ];
}

/** With its standard error. */
function meanText(values: readonly number[]): string {
  const meanOf = (all: readonly number[]) => all.reduce((sum, each) => sum + each) / all.length;
  const mean = meanOf(values);
  if (values.length < 2) return mean.toFixed(2);
  const variance = meanOf(values.map((each) => (each - mean) ** 2)) / (values.length - 1);
  return `${mean.toFixed(2)} ± ${Math.sqrt(variance).toFixed(2)}`;
}

function apiOf({ machines }: NamesRig): ApiClient {
  return createApiClient(socketTransport(machines.pathOf(1, "/run/skein/skein.sock")));
}

async function deploy(rig: NamesRig): Promise<void> {
  const file = join(rig.directory, "crowd.yaml");
  for (let project = 0; project < projects; project++) {
    const machine = [2, 3][project] ?? 1;
    const services = Object.fromEntries(
      Array.from({ length: servicesEach }, (_, i) => [`s${i}`, serviceOn(rig, machine, 8_000 + i)]),
    );
    await writeFile(file, JSON.stringify({ name: `p${project}`, services }));
    await runOn(rig, 1, rig.skein, "up", "--detach", "-f", file);
    // All starts at once leave the voters of one small host no time for each other.
    await untilRunning(rig, (project + 1) * servicesEach);
    rig.say(`crowd, project ${project + 1} of ${projects} runs`);
  }
}

async function untilRunning(rig: NamesRig, services: number): Promise<void> {
  const allRun = async () => {
    const list = await apiOf(rig).call("listServices", { signal: rig.signal });
    const whole = list.filter(({ running }) => running === replicas).length;
    if (whole < services) throw new Error(`only ${whole} do`);
  };
  await untilWorks("Not all services run", allRun, { limitMs: 600_000, signal: rig.signal });
}

function serviceOn({ load }: NamesRig, machine: number, port: number): object {
  const placed = {
    deploy: { replicas, placement: { constraints: [`node.hostname == m${machine}`] } },
  };
  if (machine === 1)
    return {
      ...placed,
      image: "sh",
      command: ["-c", `exec ${load} serve $$PORT 1`],
      expose: [port],
    };
  const command = ["/load", "serve", `${port}`, "1"];
  return { ...placed, image, command, ...(machine === 3 && { network_mode: "none" }) };
}
