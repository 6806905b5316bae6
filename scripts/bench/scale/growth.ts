// Takes many real daemons through joining, a deploy, an update, and the loss and return of a fifth.

import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { timesWoken } from "../processes.ts";
import { type Daemon, DaemonCluster, readSent } from "./daemon-cluster.ts";
import { ip, type MeasurementOptions, sum } from "./measurement.ts";
import { createSleepers, listSleepers } from "./sleepers.ts";

const tasksPerNode = 3;
const settleMs = 20_000;
const idleSeconds = 20;
const [firstRevision, secondRevision] = [99_999, 88_888];

type Step = { readonly name: string; readonly seconds: number; readonly cpuSeconds: number };

/** @throws if a step does not complete, or a daemon or proxy exits */
export async function measureGrowth(options: MeasurementOptions) {
  const { size, log } = options;
  const cluster = await DaemonCluster.create(options);
  const steps: Step[] = [];
  const runStep = async (name: string, work: () => Promise<void>) => {
    const [beforeMs, fromMs] = [cluster.readCpuMs(), performance.now()];
    await work();
    const seconds = (performance.now() - fromMs) / 1_000;
    const cpuSeconds = (cluster.readCpuMs() - beforeMs) / 1_000;
    log(`${name}: ${seconds.toFixed(0)} s, CPU ${cpuSeconds.toFixed(0)} s`);
    steps.push({ name, seconds, cpuSeconds });
  };
  await runStep("join", () => cluster.grow());
  await sleep(settleMs);
  const idle = await measureIdle(cluster);
  log(`idle, per node: ${JSON.stringify(idle)}`);

  const tasks = tasksPerNode * size;
  const runsOnly = async (revision: number) => {
    const processes = listSleepers(firstRevision).length + listSleepers(secondRevision).length;
    if (processes !== tasks || listSleepers(revision).length !== tasks) return false;
    return (await cluster.countRunningTasks()) === tasks;
  };
  const deploy = async (revision: number) => {
    await cluster.deploy(cluster.last, createSleepers(tasks, revision), "--no-wait");
    await cluster.until("all tasks run", () => runsOnly(revision));
  };
  await runStep(`deploy ${tasks} tasks`, () => deploy(firstRevision));
  await runStep("update them", () => deploy(secondRevision));

  const lost = await selectLostNodes(cluster, options);
  await runStep(`cut off ${lost.length} with the leader`, async () => {
    ip(...lost.map(({ name }) => `link set ${name} nomaster`));
    await cluster.until("their tasks are replaced", async () => {
      if ((await cluster.countNodes("failed")) !== lost.length) return false;
      return (await cluster.countRunningTasks()) === tasks;
    });
  });
  await runStep("they return", async () => {
    ip(...lost.map(({ name }) => `link set ${name} master lan`));
    await cluster.until("their old tasks have stopped", async () => {
      return (await runsOnly(secondRevision)) && (await cluster.countNodes("ready")) === size;
    });
  });
  await cluster.saveProfile();
  return { steps, idle };
}

/** Returns the averages of a node. */
async function measureIdle(cluster: DaemonCluster) {
  const { daemons, pids } = cluster;
  const read = () => ({
    wakeups: sum(pids.map(timesWoken)),
    packets: sum(daemons.map((daemon) => readSent(daemon).packets)),
  });
  const before = read();
  const cpuPercent = await cluster.measureCpuPercent(idleSeconds);
  const after = read();
  const perMinute = (count: number) => Math.round((count * 60) / idleSeconds / daemons.length);
  return {
    cpuPercent: Number(cpuPercent.toFixed(2)),
    wakeupsPerMinute: perMinute(after.wakeups - before.wakeups),
    packetsPerMinute: perMinute(after.packets - before.packets),
    connections: Math.round(sum(daemons.map(countConnections)) / daemons.length),
  };
}

/** Counts the established TCP connections to other nodes, whose addresses are 10.97.1.x. */
function countConnections({ pid }: Daemon): number {
  const sockets = readFileSync(`/proc/${pid}/net/tcp`, "utf8");
  return sockets.match(/ \w\w01610A:\w{4} 01 /g)?.length ?? 0;
}

/** A fifth of the nodes: the leader and no other voter, so that the quorum remains. */
async function selectLostNodes(
  cluster: DaemonCluster,
  { size, signal }: MeasurementOptions,
): Promise<readonly Daemon[]> {
  const nodes = await cluster.last.client.call("listNodes", { signal });
  const candidates = cluster.daemons.slice(0, -1);
  const withRole = (role: string) =>
    candidates.filter(({ name }) => nodes.find((node) => node.name === name)?.role === role);
  return [...withRole("leader"), ...withRole("follower")].slice(0, Math.floor(size / 5));
}
