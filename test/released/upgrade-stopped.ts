import { rmSync, symlinkSync } from "node:fs";
import { skein } from "../../scripts/run.ts";
import { numbers, type ProbeCluster } from "../e2e/discovery/cluster.ts";

/** Stops all daemons, points their program's `link` to this checkout, and starts them again. */
export async function upgradeStopped(cluster: ProbeCluster, link: string): Promise<void> {
  const { hosts } = cluster;
  await Promise.all(numbers.map((number) => hosts.signalDaemon(number, "SIGTERM")));
  rmSync(link);
  symlinkSync(skein, link);
  for (const number of numbers) hosts.startDaemon(number);
  await cluster.untilHealthy();
}
