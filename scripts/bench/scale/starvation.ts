// Starves a cluster with tasks of CPU time, and measures whether it recovers by itself.

import { setTimeout as sleep } from "node:timers/promises";
import { CpuLimit } from "./cpu-limit.ts";
import { DaemonCluster } from "./daemon-cluster.ts";
import type { MeasurementOptions } from "./measurement.ts";
import { createSleepers, listSleepers } from "./sleepers.ts";

const tasksPerNode = 2;
const revision = 99_999;
/** Compilation and garbage collection after the deploy would raise the idle cost. */
const settleMs = 30_000;
const windowSeconds = 10;
/** Two minutes for 30 nodes. A smaller cluster only serves to try the load. */
const starvedSecondsPerNode = 4;
/** The part of their idle CPU time that daemons and proxies get while they starve. */
const starvedShare = 0.5;
/** Windows of an idle cluster differ by up to this factor. */
const idleTolerance = 1.25;
export const recoveryLimitSeconds = 90;

/** @throws if a daemon or proxy exits */
export async function measureStarvation(options: MeasurementOptions) {
  const { size, signal, log } = options;
  const cluster = await DaemonCluster.create(options);
  await cluster.grow();
  const tasks = tasksPerNode * size;
  await cluster.deploy(cluster.last, createSleepers(tasks, revision), "--no-wait");
  await cluster.until("all tasks run", async () => (await cluster.countRunningTasks()) === tasks);
  const listTaskIds = async () =>
    (await cluster.last.client.call("listTasks", { query: {}, signal })).map(({ id }) => id);
  const before = { ids: new Set(await listTaskIds()), pids: new Set(listSleepers(revision)) };
  await sleep(settleMs);
  const idlePercent = await cluster.measureCpuPercent(windowSeconds);
  log(`idle: ${idlePercent.toFixed(2)} % of a core per node`);

  const limit = new CpuLimit(cluster.pids);
  limit.set((starvedShare * size * idlePercent) / 100);
  const starvedPercent = await cluster.measureCpuPercent(starvedSecondsPerNode * size);
  limit.lift();
  log(`starved: ${starvedPercent.toFixed(2)} %`);

  const liftedAtMs = performance.now();
  let recoveredPercent: number;
  let recoverySeconds: number;
  let isRecovered: boolean;
  do {
    recoveredPercent = await cluster.measureCpuPercent(windowSeconds);
    recoverySeconds = (performance.now() - liftedAtMs) / 1_000;
    const ready = await cluster.countNodes("ready");
    log(`after ${recoverySeconds.toFixed(0)} s: ${recoveredPercent.toFixed(2)} %, ${ready} ready`);
    isRecovered = ready === size && recoveredPercent <= idleTolerance * idlePercent;
  } while (!isRecovered && recoverySeconds <= recoveryLimitSeconds);

  const newTasks = new Set(await listTaskIds()).difference(before.ids).size;
  const endedProcesses = before.pids.difference(new Set(listSleepers(revision))).size;
  const keptTasks = tasks - Math.max(newTasks, endedProcesses);
  await cluster.saveProfile();
  return { idlePercent, starvedPercent, recoveredPercent, recoverySeconds, tasks, keptTasks };
}
