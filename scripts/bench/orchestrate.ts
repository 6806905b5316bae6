import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { TestHosts, testHostsUnavailable } from "../../test/e2e/test-hosts.ts";
import { buildPackage } from "../package.ts";
import { UnableToRun } from "./errors.ts";
import { compareWithNomad, nomadUnavailable } from "./nomad/compare.ts";
import { measureBadUpdate } from "./orchestrate-bad-update.ts";
import { measureDeploy } from "./orchestrate-deploy.ts";
import { EngineWatch } from "./orchestrate-engines.ts";
import { measureLeaderLoss, measurePowerLoss } from "./orchestrate-faults.ts";
import {
  measureCreate,
  measureDefaultUpdate,
  measureHeal,
  measureUpdate,
} from "./orchestrate-loads.ts";
import { startSkein } from "./orchestrate-skein.ts";
import { startSwarm } from "./orchestrate-swarm.ts";
import { hostNumbers, type OrchestrateTestbed } from "./orchestrate-testbed.ts";
import { enableTimelineProbe, measureTimeline } from "./orchestrate-timeline.ts";
import { type Bench, type BenchOptions, type Case, describeLoad } from "./report.ts";

const parts: Readonly<Record<string, (testbed: OrchestrateTestbed) => Promise<readonly Case[]>>> = {
  timeline: measureTimeline,
  "create-3": (testbed) => measureCreate(testbed, 3),
  "create-30": (testbed) => measureCreate(testbed, 30),
  "create-100": (testbed) => measureCreate(testbed, 100),
  heal: measureHeal,
  update: measureUpdate,
  "update-defaults": measureDefaultUpdate,
  "update-bad": measureBadUpdate,
  deploy: measureDeploy,
  "power-loss": measurePowerLoss,
  "leader-loss": measureLeaderLoss,
};

const nomadTaskCounts = { "nomad-10": 10, "nomad-100": 100 };

export const orchestrateBench: Bench = {
  name: "orchestrate",
  summary: "containers on three nodes compared with Docker Swarm, processes on one with Nomad",
  loads: [...Object.keys(parts), ...Object.keys(nomadTaskCounts)],
  optInLoads: ["timeline", "nomad-10"],
  defaults: { rounds: 3, seconds: 1 },
  run,
};

async function run(options: BenchOptions): Promise<readonly Case[]> {
  const { loads, log } = options;
  log(describeLoad());
  const hasSwarmLoads = loads.some((load) => load in parts);
  const cases = hasSwarmLoads ? [...(await compareWithSwarm(options))] : [];
  const unavailable = nomadUnavailable();
  for (const [name, tasks] of Object.entries(nomadTaskCounts)) {
    if (!loads.includes(name)) continue;
    if (unavailable === undefined) cases.push(...(await compareWithNomad(tasks, options)));
    else if (hasSwarmLoads) log(`Skipped the load ${name}, which ${unavailable}`);
    else throw new UnableToRun(`The load ${name} ${unavailable}`);
  }
  return cases;
}

/**
 * Three test hosts, each with its own engine, form both a Swarm and a Skein cluster. The two run
 * the same services in turns, timed by the engines' events.
 */
async function compareWithSwarm(options: BenchOptions): Promise<readonly Case[]> {
  const { signal, log, rounds, seconds, loads } = options;
  const unavailable = testHostsUnavailable();
  if (unavailable !== undefined) throw new UnableToRun(`This benchmark ${unavailable}.`);
  await using started = new AsyncDisposableStack();
  const directory = await mkdtemp(join(tmpdir(), "skein-bench-"));
  started.defer(() => rm(directory, { recursive: true, force: true }));
  const skein = await buildPackage(directory);
  // Swarm queries a registry for each task, even if the image is present.
  const hostOptions = { skein, resolvConf: "nameserver 127.0.0.1\n" };
  const hosts = started.use(await TestHosts.start(hostNumbers.length, hostOptions));
  signal.throwIfAborted();
  const watch = started.use(new EngineWatch(hosts));
  for (const host of hostNumbers) await watch.follow(host);
  const swarm = await startSwarm(hosts, signal);
  const probe = loads.includes("timeline") ? enableTimelineProbe(directory) : undefined;
  const ours = await startSkein(hosts, { directory, signal });
  // The commands run without the probe, which would slow down their start.
  probe?.stopPreloading();
  const testbed = { hosts, watch, ours, swarm, rounds, seconds, signal, log };
  const cases: Case[] = [];
  for (const [name, measure] of Object.entries(parts)) {
    if (!loads.includes(name)) continue;
    cases.push(...(await measure(testbed)));
    log(`${name} done: ${describeLoad()}`);
  }
  return cases;
}
