// Measures the stalls of work on the whole state: snapshots, digests and a proxy's first table.

import { globSync } from "node:fs";
import { dirname, join } from "node:path";
import { ControlConnection } from "../../../src/proxy/io/control/control-connection.ts";
import { retryUntilSuccess } from "../orchestrate-testbed.ts";
import type { SimulatedCluster } from "../watch/simulated-cluster.ts";
import { findProxy, type MeasurementOptions } from "./measurement.ts";
import { startProbe, untilQuiet } from "./observe.ts";

/** A smaller table can reach the proxy before the probe does. */
const minTasks = 50_000;
const paddingBytes = 128 * 2 ** 10;
const maxPaddingEntries = 2_000;

/** Returns the longest stall of each round, by kind of work. */
export async function measureRareStalls(
  cluster: SimulatedCluster,
  options: MeasurementOptions,
): Promise<Record<string, readonly number[]>> {
  if (options.size < minTasks) return {};
  const rounds: Record<"stateMs" | "leaderMs" | "proxyMs", number>[] = [];
  while (rounds.length < options.rounds) {
    const stateMs = await measureSnapshotAndDigest(cluster, options);
    rounds.push({ stateMs, ...(await measureFirstTable(cluster, options)) });
  }
  return {
    "leader, snapshot and digest": rounds.map((round) => round.stateMs),
    "leader, first table": rounds.map((round) => round.leaderMs),
    "proxy, first table": rounds.map((round) => round.proxyMs),
  };
}

/** Grows the log until the leader has taken both. */
async function measureSnapshotAndDigest(cluster: SimulatedCluster, { size }: MeasurementOptions) {
  const listSnapshots = () =>
    globSync("**/*.snapshot", { cwd: dirname(cluster.socketPath) }).join();
  const stopProbe = await startProbe(cluster.pid, `snapshot-${size}`);
  const oldSnapshots = listSnapshots();
  const oldDigest = await cluster.request("padLog", paddingBytes);
  for (let entries = 0; entries < maxPaddingEntries; entries += 1) {
    const digest = await cluster.request("padLog", paddingBytes);
    if (digest === oldDigest || listSnapshots() === oldSnapshots) continue;
    await untilQuiet([cluster.pid]);
    return await stopProbe();
  }
  throw new Error(`The leader took no snapshot or no digest in ${maxPaddingEntries} entries.`);
}

/** Kills the proxy, and observes its replacement from the moment that it has loaded its code. */
async function measureFirstTable(cluster: SimulatedCluster, options: MeasurementOptions) {
  const { size, signal } = options;
  const greetProxy = async () => {
    using control = await ControlConnection.open(join(dirname(cluster.socketPath), "proxy.sock"));
    return await control.request({ kind: "hello" }, { signal });
  };
  const stopLeaderProbe = await startProbe(cluster.pid, `first-table-leader-${size}`);
  process.kill(findProxy(cluster.pid), "SIGKILL");
  await retryUntilSuccess("No proxy started", async () => void (await greetProxy()), options);
  const proxy = findProxy(cluster.pid);
  const stopProxyProbe = await startProbe(proxy, `first-table-proxy-${size}`);
  if ((await greetProxy()).tableVersion > 0)
    throw new Error("The proxy got its table before the probe started.");
  await untilQuiet([cluster.pid, proxy]);
  const expectTable = async () => {
    if ((await greetProxy()).tableVersion === 0) throw new Error("its version is 0");
  };
  await retryUntilSuccess("The proxy got no table", expectTable, options);
  await untilQuiet([cluster.pid, proxy]);
  return { leaderMs: await stopLeaderProbe(), proxyMs: await stopProxyProbe() };
}
