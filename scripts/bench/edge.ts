// The `edge` benchmark: autoscaling, updates and node loss as seen by clients of three nodes.

import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Machines, machinesUnavailable } from "../../test/e2e/machines.ts";
import { buildPackage } from "../package.ts";
import { measurePowerLoss, measureUpdates } from "./edge-faults.ts";
import { buildApp, numbers, untilWhole } from "./edge-rig.ts";
import { measureFollowing, measureWaking, measureWakingBesideOthers } from "./edge-scaling.ts";
import { UnableToRun } from "./errors.ts";
import { importLoad, startCluster } from "./names-rig.ts";
import { findPrograms } from "./processes.ts";
import { type Bench, type BenchOptions, type Case, describeLoad } from "./report.ts";

const needed = [
  { program: "curl", package: "curl" },
  { program: "musl-gcc", package: "musl-tools" },
] as const;

/** The loads share their hosts, and the last one kills one of them. */
const loads = {
  wake: measureWaking,
  "wake-beside": measureWakingBesideOthers,
  autoscale: measureFollowing,
  updates: measureUpdates,
  "power-loss": measurePowerLoss,
};

export const edgeBench: Bench = {
  name: "edge",
  summary: "what clients of three nodes see during scaling, updates and a power loss",
  loads: Object.keys(loads),
  defaults: { rounds: 3, seconds: 3 },
  run,
};

async function run(options: BenchOptions): Promise<readonly Case[]> {
  const lack = machinesUnavailable();
  if (lack !== undefined) throw new UnableToRun(`This benchmark ${lack}.`);
  findPrograms(needed);
  options.say(describeLoad());
  await using temporary = await mkdtempDisposable(join(tmpdir(), "skein-bench-"));
  const directory = temporary.path;
  const skein = await buildPackage(directory);
  await using machines = await Machines.start(numbers.length, { skein });
  const rig = { ...options, machines, directory, skein, load: buildApp(directory) };
  await Promise.all([importLoad(rig, numbers), startCluster(rig, [[], [], []])]);
  await untilWhole(rig);
  const cases: Case[] = [];
  for (const [name, measure] of Object.entries(loads))
    if (options.loads.includes(name)) cases.push(...(await measure(rig)));
  return cases;
}
