// The `soak` benchmark: what three nodes accumulate under continuous deploys, jobs and requests.

import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { TestHosts, testHostsUnavailable } from "../../test/e2e/test-hosts.ts";
import { buildPackage } from "../package.ts";
import { type ClusterTestbed, startCluster } from "./cluster-testbed.ts";
import { UnableToRun } from "./errors.ts";
import { type Bench, type BenchOptions, type Case, compareWithLimit } from "./report.ts";
import { OperationLog } from "./soak/operations.ts";
import { compareWithAllRequests, type RequestCounts, sendRequestsDuring } from "./soak/requests.ts";
import { readUsage, type Usage } from "./soak/usage.ts";
import { runCycle } from "./soak/workload.ts";

const hostNumbers = [1, 2, 3];
/** How far an amount may end above its peak in the first half of the run. */
const maxGrowth = 1.2;

export const soakBench: Bench = {
  name: "soak",
  summary: "failed requests, heap, open files, nftables rules and disk use in an hour of deploys",
  loads: ["deploys"],
  defaults: { rounds: 6, seconds: 600 },
  run,
};

async function run(options: BenchOptions): Promise<readonly Case[]> {
  const unavailable = testHostsUnavailable();
  if (unavailable !== undefined) throw new UnableToRun(`This benchmark ${unavailable}.`);
  await using temporary = await mkdtempDisposable(join(tmpdir(), "skein-soak-"));
  const directory = temporary.path;
  const skein = await buildPackage(directory);
  await using hosts = await TestHosts.start(hostNumbers.length, { skein });
  const load = join(import.meta.dirname, "soak/heap-probe.ts");
  const testbed = { ...options, hosts, directory, skein, load };
  const nodeOptions = process.env["NODE_OPTIONS"] ?? "";
  process.env["NODE_OPTIONS"] = `${nodeOptions} --import=${load}`;
  await startCluster(testbed, [[], [], []]);
  process.env["NODE_OPTIONS"] = nodeOptions;
  return await soak(testbed);
}

async function soak(testbed: ClusterTestbed): Promise<readonly Case[]> {
  const { rounds, seconds, log } = testbed;
  await runCycle(testbed, 0, new OperationLog());
  const startMs = performance.now();
  let cycles = 0;
  const history: Usage[] = [];
  const counts: RequestCounts[] = [];
  for (let round = 1; round <= rounds; round += 1) {
    const endMs = startMs + round * seconds * 1_000;
    const deploy = async (operations: OperationLog) => {
      do {
        cycles += 1;
        await runCycle(testbed, cycles, operations);
      } while (performance.now() < endMs);
    };
    counts.push(await sendRequestsDuring(testbed, hostNumbers, deploy));
    // No requests are sent meanwhile. A full garbage collection or a heap snapshot blocks the proxy
    // and the daemon, on a busy host for so long that clients time out or the node is marked failed.
    const usage = await readLargestUsage(testbed);
    history.push(usage);
    log(`round ${round}, ${cycles} cycles: ${JSON.stringify(Object.fromEntries(usage))}`);
  }
  return [compareWithAllRequests(counts), ...compareWithFirstHalf(history)];
}

function compareWithFirstHalf(history: readonly Usage[]): readonly Case[] {
  const firstHalf = history.slice(0, Math.ceil(history.length / 2));
  return [...(history.at(-1) ?? [])].map(([name, amount]) => {
    // Events, audit records and logs take days to reach their retention limits.
    if (name.startsWith("directory")) return compareWithLimit(name, "", [amount]);
    const peak = Math.max(...firstHalf.map((usage) => usage.get(name) ?? 0));
    return compareWithLimit(name, "", [amount], peak * maxGrowth);
  });
}

async function readLargestUsage(testbed: ClusterTestbed): Promise<Usage> {
  const largest = new Map<string, number>();
  for (const host of hostNumbers)
    for (const [name, amount] of await readUsage(testbed, host))
      largest.set(name, Math.max(amount, largest.get(name) ?? 0));
  return largest;
}
