// The `edge` benchmark: autoscaling, updates and node loss as seen by clients of three nodes.

import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { TestHosts, testHostsUnavailable } from "../../test/e2e/test-hosts.ts";
import { buildPackage } from "../package.ts";
import { importLoad, startCluster } from "./cluster-testbed.ts";
import { measurePowerLoss, measureUpdates } from "./edge-faults.ts";
import { measureAutoscaling, measureWaking, measureWakingBesideOthers } from "./edge-scaling.ts";
import { buildApp, hostNumbers, waitForVoters } from "./edge-testbed.ts";
import { UnableToRun } from "./errors.ts";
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
  autoscale: measureAutoscaling,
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
  const unavailable = testHostsUnavailable();
  if (unavailable !== undefined) throw new UnableToRun(`This benchmark ${unavailable}.`);
  findPrograms(needed);
  options.log(describeLoad());
  await using temporary = await mkdtempDisposable(join(tmpdir(), "skein-bench-"));
  const directory = temporary.path;
  const skein = await buildPackage(directory);
  await using hosts = await TestHosts.start(hostNumbers.length, { skein });
  const testbed = { ...options, hosts, directory, skein, load: buildApp(directory) };
  await Promise.all([importLoad(testbed, hostNumbers), startCluster(testbed, [[], [], []])]);
  await waitForVoters(testbed);
  const cases: Case[] = [];
  for (const [name, measure] of Object.entries(loads))
    if (options.loads.includes(name)) cases.push(...(await measure(testbed)));
  return cases;
}
