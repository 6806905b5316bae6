import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type NamesRig, processOn, runOn, startDaemon } from "./names-rig.ts";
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

/**
 * Two clusters of one machine each, with names and without, that run the same 300 services and have
 * nothing to do. Their tasks are processes: 1,800 containers would be too many for one host.
 */
export async function measureCrowd(rig: NamesRig): Promise<readonly Case[]> {
  const [named, nameless] = await Promise.all([fill(rig, 1, "nftables"), fill(rig, 2, "off")]);
  const seconds = roundFactor * rig.seconds;
  const percentOf = async (pid: number) => {
    const before = cpuSeconds(pid);
    await sleep(seconds * 1_000, undefined, { signal: rig.signal });
    return ((cpuSeconds(pid) - before) / seconds) * 100;
  };
  const rounds = [];
  // The first one is for what the starts have left to do.
  for (let round = 0; round <= rig.rounds; round++) {
    const [on, off] = await Promise.all([percentOf(named.daemon), percentOf(nameless.daemon)]);
    rig.say(`crowd, round ${round}: ${on.toFixed(2)} % with names, ${off.toFixed(2)} % without`);
    if (round > 0) rounds.push({ on, off, addedMb: named.addedMb() });
  }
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

async function fill(rig: NamesRig, machine: number, way: string) {
  await startDaemon(rig, machine, "--runtime=process", `--names=${way}`);
  const proxy = await processOn(rig, machine, "proxy");
  const daemon = await processOn(rig, machine, "daemon");
  const emptyMib = residentMib(proxy);
  const file = join(rig.directory, `crowd-${machine}.yaml`);
  const command = ["-c", `exec ${rig.load} serve $$PORT 1`];
  const services = Object.fromEntries(
    Array.from({ length: servicesEach }, (_, i) => [
      `s${i}`,
      { image: "sh", command, expose: [8_000 + i], deploy: { replicas } },
    ]),
  );
  for (let project = 0; project < projects; project++) {
    await writeFile(file, JSON.stringify({ name: `p${project}`, services }));
    await runOn(rig, machine, rig.skein, "up", "-f", file);
    rig.say(`crowd: ${(project + 1) * servicesEach} services run on m${machine}`);
  }
  return { daemon, addedMb: () => ((residentMib(proxy) - emptyMib) * 2 ** 20) / 1e6 };
}
