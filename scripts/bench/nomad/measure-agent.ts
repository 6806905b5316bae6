// The sequence of measurements that Skein and Nomad each go through in the sandbox.

import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { cpuSeconds, residentMib } from "../processes.ts";
import { type MeasurementOptions, sum } from "../scale/measurement.ts";
import type { Agent } from "./agents.ts";
import { readSandboxCpuSeconds } from "./cgroups.ts";
import { Workload } from "./workload.ts";

type Row = { readonly name: string; readonly unit: string; readonly samples: readonly number[] };

/** Measurements of one task are cheap and noisy. */
const singleRounds = 5;
const settleMs = 15_000;
const idleSeconds = 25;

export async function measureAgent(agent: Agent, options: MeasurementOptions) {
  const { size, rounds, log } = options;
  const [batch, idle] = [Math.ceil(size * 0.3), Math.ceil(size / 2)];
  const workload = new Workload(agent, options);
  const rows: Row[] = [];
  const record = (name: string, unit: string, ...samples: number[]) => {
    rows.push({ name, unit, samples });
    log(`${name}: ${samples.map((each) => each.toFixed(1)).join(", ")} ${unit}`);
  };
  const recordMemory = (name: string) => {
    record(`${name}: agent's RSS`, "MiB", residentMib(agent.pid));
    record(`${name}: PSS of all`, "MiB", sumPssMib([1, process.pid, ...workload.readPids()]));
  };
  const startCpuMeter = () => {
    const [all, own] = [readSandboxCpuSeconds(), cpuSeconds(agent.pid)];
    return (name: string, unit: string, factor = 1) => {
      record(`${name}: CPU of all`, unit, (readSandboxCpuSeconds() - all) * factor);
      record(`${name}: agent's CPU`, unit, (cpuSeconds(agent.pid) - own) * factor);
    };
  };

  await workload.submit(1);
  await workload.stopAll();
  recordMemory("empty node");

  const singles: number[] = [];
  while (singles.length < singleRounds) singles.push(await workload.submit(1));
  record("1 task: submit to running", "ms", ...singles);

  const batches: number[] = [];
  while (batches.length < rounds) {
    await workload.stopAll();
    batches.push(await workload.submit(batch));
  }
  record(`${batch} tasks: submit to running`, "ms", ...batches);

  await workload.submit(idle - batch);
  await sleep(settleMs);
  const recordIdleCpu = startCpuMeter();
  await sleep(idleSeconds * 1_000);
  recordIdleCpu(`${idle} idle tasks`, "% of a core", 100 / idleSeconds);
  recordMemory(`${idle} idle tasks`);

  const restarts: number[] = [];
  for (const pid of workload.readPids().slice(-singleRounds))
    restarts.push(await workload.kill(pid));
  record("1 task: kill to running", "ms", ...restarts);
  await workload.stopAll();

  const recordStartCpu = startCpuMeter();
  record(`${size} tasks: submit to running`, "ms", await workload.submit(size));
  await sleep(1_000);
  recordStartCpu(`${size} tasks`, "s");
  return rows;
}

/** Sums the proportional set sizes in the PID namespace. */
function sumPssMib(excluded: readonly number[]): number {
  const pids = readdirSync("/proc").map(Number).filter(Number.isInteger);
  return sum(pids.filter((pid) => !excluded.includes(pid)).map(readPssKib)) / 1_024;
}

function readPssKib(pid: number): number {
  try {
    return Number(/^Pss:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, "utf8"))?.[1]);
  } catch {
    return 0; // The process has exited.
  }
}
