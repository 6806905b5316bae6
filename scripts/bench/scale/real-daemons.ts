// Measures what starting and stopping one task costs real daemons, each in a network namespace.

import { setTimeout as sleep } from "node:timers/promises";
import { DaemonCluster, readSent } from "./daemon-cluster.ts";
import { type MeasurementOptions, sum } from "./measurement.ts";

const tasksPerNode = 3;
/** Time for voter changes and the first usage reports to pass. */
const settleMs = 10_000;

export async function measureRealDaemons(options: MeasurementOptions) {
  const { size, rounds, seconds, signal, log } = options;
  const cluster = await startCluster(options);
  const { client } = cluster.first;
  await sleep(settleMs);
  const read = () => ({
    kB: sum(cluster.daemons.map((daemon) => readSent(daemon).kB)),
    cpuMs: cluster.readCpuMs(),
  });
  const measure = async (action?: () => Promise<unknown>, idle = { kB: 0, cpuMs: 0 }) => {
    const before = read();
    await Promise.all([action?.(), sleep(seconds * 1_000)]);
    const { kB, cpuMs } = read();
    return { kB: kB - before.kB - idle.kB, cpuMs: cpuMs - before.cpuMs - idle.cpuMs };
  };
  const scale = async (replicas: number, idle: ReturnType<typeof read>) => {
    const params = { namespace: "load", name: "changing" };
    const request = { params, body: { replicas }, signal };
    const cost = await measure(() => client.call("scaleService", request), idle);
    const { tasks } = await client.call("status", { signal });
    if (tasks.running === size * tasksPerNode + replicas) return cost;
    throw new Error(`The change took more than ${seconds} s. Raise --seconds.`);
  };
  const results = [];
  for (let round = 0; round < rounds; round += 1) {
    const idle = await measure();
    const [start, stop] = [await scale(2, idle), await scale(1, idle)];
    log(
      `idle ${idle.kB.toFixed(0)} kB, start +${start.kB.toFixed(0)}, stop +${stop.kB.toFixed(0)}`,
    );
    results.push({ start, stop });
  }
  return results;
}

async function startCluster(options: MeasurementOptions): Promise<DaemonCluster> {
  const cluster = await DaemonCluster.create(options);
  await cluster.grow();
  const service = (host: string, replicas: number) => ({
    image: "sh",
    command: ["-c", "exec busybox httpd -f -p $$SKEIN_ADDRESS:$$PORT"],
    "x-ingress": [{ host, port: 80, tls: "off" }],
    deploy: { replicas },
  });
  await cluster.deploy(cluster.first, {
    steady: service("steady.localhost", options.size * tasksPerNode),
    changing: service("changing.localhost", 1),
  });
  return cluster;
}
