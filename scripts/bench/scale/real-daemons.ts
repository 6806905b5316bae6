// Measures what starting and stopping one task costs real daemons, each in a network namespace.

import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import { buildPackage } from "../../package.ts";
import { retryUntilSuccess } from "../orchestrate-testbed.ts";
import { startProcess } from "../processes.ts";
import { findProxy, ip, type MeasurementOptions, readCpuMs, sum } from "./measurement.ts";

const tasksPerNode = 3;
/** Time for voter changes and the first usage reports to pass. */
const settleMs = 10_000;

export async function measureRealDaemons(options: MeasurementOptions) {
  const { size, rounds, seconds, signal, log } = options;
  const { client, daemons } = await startCluster(options);
  await sleep(settleMs);
  const processes = daemons.flatMap(({ pid, proxy }) => [pid, proxy]);
  const read = () => ({
    kB: sum(daemons.map(({ pid }) => readSentKb(pid))),
    cpuMs: sum(processes.map(readCpuMs)),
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

async function startCluster(options: MeasurementOptions) {
  const { size, directory } = options;
  const skein = await buildPackage(directory);
  ip("link add lan type bridge", "link set lan up");
  const first = await startDaemon(1, [skein, "daemon"], options);
  const cli = (...args: string[]) =>
    execFileSync(skein, ["--host", first.socketPath, ...args], { encoding: "utf8", stdio: "pipe" });
  const token = cli("token", "create", "--uses", "any").trim();
  const joining = [skein, "daemon", `--join=${first.address}`, `--token=${token}`];
  const daemons = [first];
  while (daemons.length < size)
    daemons.push(await startDaemon(daemons.length + 1, joining, options));
  const service = (host: string, replicas: number) => ({
    image: "sh",
    command: ["-c", "exec busybox httpd -f -p $$SKEIN_ADDRESS:$$PORT"],
    "x-ingress": [{ host, port: 80, tls: "off" }],
    deploy: { replicas },
  });
  const services = {
    steady: service("steady.localhost", size * tasksPerNode),
    changing: service("changing.localhost", 1),
  };
  const file = join(directory, "compose.yaml");
  writeFileSync(file, JSON.stringify({ name: "load", services }));
  cli("up", "-f", file);
  return { client: first.client, daemons };
}

async function startDaemon(
  number: number,
  command: readonly string[],
  { directory, signal }: MeasurementOptions,
) {
  const [name, host] = [`n${number}`, `10.97.1.${number}`];
  const address = `${host}:7946`;
  ip(
    `netns add ${name}`,
    `link add ${name} type veth peer name eth0 netns ${name}`,
    `link set ${name} master lan up`,
    `-n ${name} link set lo up`,
    `-n ${name} address add ${host}/24 dev eth0`,
    `-n ${name} link set eth0 up`,
  );
  const { pid } = await startProcess({
    command: ["nsenter", `--net=/run/netns/${name}`, ...command],
    environment: {
      SKEIN_NAME: name,
      SKEIN_DATA_DIR: join(directory, name),
      SKEIN_LISTEN: address,
      SKEIN_RUNTIME: "process",
      SKEIN_NAMES: "nftables",
      SKEIN_ISSUER: "local",
      // The daemons share a few cores, which delays their heartbeats.
      SKEIN_TIMING: "wan",
    },
    logPath: join(directory, `${name}.log`),
    signal,
  });
  const socketPath = join(directory, name, "skein.sock");
  const client = createApiClient(socketTransport(socketPath));
  const probe = async () => void (await client.call("status", { signal }));
  await retryUntilSuccess(`The daemon ${name} did not start`, probe, { signal });
  return { pid, proxy: findProxy(pid), address, socketPath, client };
}

/** Returns what a process's network namespace has sent, with Ethernet, IP and TCP headers. */
function readSentKb(pid: number): number {
  const counters = /eth0:(.*)/.exec(readFileSync(`/proc/${pid}/net/dev`, "utf8"))?.[1];
  return Number(counters?.trim().split(/\s+/)[8]) / 1_000;
}
