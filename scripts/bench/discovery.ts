// The `discovery` benchmark: service discovery and connections between services.

import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { TestHosts, testHostsUnavailable } from "../../test/e2e/test-hosts.ts";
import { buildPackage } from "../package.ts";
import { buildLoad } from "./cluster-testbed.ts";
import { measureDiscoveryScale } from "./discovery-scale.ts";
import { measureTraffic, trafficLoads } from "./discovery-traffic.ts";
import { UnableToRun } from "./errors.ts";
import { findPrograms, hasSpareCore } from "./processes.ts";
import { type Bench, type BenchOptions, type Case, describeLoad } from "./report.ts";

const needed = [
  { program: "haproxy", package: "haproxy" },
  { program: "musl-gcc", package: "musl-tools" },
  { program: "nft", package: "nftables" },
  { program: "taskset", package: "util-linux" },
] as const;

/** Each part gets its own test hosts. */
const parts = [
  { loads: Object.keys(trafficLoads), count: 2, measure: measureTraffic },
  { loads: ["scale"], count: 3, measure: measureDiscoveryScale },
];

export const discoveryBench: Bench = {
  name: "discovery",
  summary:
    "service connections, compared with a haproxy pair with mutual TLS and with plain routing",
  loads: parts.flatMap(({ loads }) => loads),
  defaults: { rounds: 5, seconds: 2 },
  run,
};

async function run(options: BenchOptions): Promise<readonly Case[]> {
  const unavailable = hasSpareCore ? testHostsUnavailable() : "needs two cores";
  if (unavailable !== undefined) throw new UnableToRun(`This benchmark ${unavailable}.`);
  findPrograms(needed);
  options.log(describeLoad());
  await using temporary = await mkdtempDisposable(join(tmpdir(), "skein-bench-"));
  const directory = temporary.path;
  const skein = await buildPackage(directory);
  const load = buildLoad(directory);
  const cases: Case[] = [];
  for (const { loads, count, measure } of parts) {
    if (!loads.some((name) => options.loads.includes(name))) continue;
    await using hosts = await TestHosts.start(count, { skein });
    cases.push(...(await measure({ ...options, hosts, directory, skein, load })));
  }
  return cases;
}
