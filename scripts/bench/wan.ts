// The `wan` benchmark: bulk and small traffic at 80 ms and 0.5 % loss, compared with plain TCP.

import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { TestHosts, testHostsUnavailable } from "../../test/e2e/test-hosts.ts";
import { buildPackage } from "../package.ts";
import {
  buildLoad,
  type ClusterTestbed,
  image,
  importLoad,
  runOn,
  startCluster,
} from "./cluster-testbed.ts";
import { createClient, hostNumbers, up, waitForVoters } from "./edge-testbed.ts";
import { UnableToRun } from "./errors.ts";
import { retryUntilSuccess } from "./orchestrate-testbed.ts";
import { findPrograms } from "./processes.ts";
import { type Bench, type BenchOptions, type Case, describeLoad, toCase } from "./report.ts";
import type { WanJob, WanSample } from "./wan-client.ts";
import { startWan } from "./wan-link.ts";
import { measureEndurance, measureTransfers } from "./wan-transfers.ts";

const needed = [
  { program: "curl", package: "curl" },
  { program: "musl-gcc", package: "musl-tools" },
  { program: "nft", package: "nftables" },
  { program: "tc", package: "iproute2" },
  { program: "vde_switch", package: "vde-switch" },
  { program: "wirefilter", package: "vde-wirefilter" },
] as const;

const hostHeader = "wan.test";
const plainPort = 9_000;

/** The URLs under which m2 reaches the server on m1. */
type Origins = Readonly<Record<"plain" | "service" | "ingress", string>>;
type Download = Pick<WanJob, "streams" | "bytes"> & {
  readonly name: string;
  readonly hasTargets: boolean;
};

const downloads: readonly Download[] = [
  { name: "stream", streams: 1, bytes: 1e9, hasTargets: true },
  { name: "streams-8", streams: 8, bytes: 1e9, hasTargets: true },
  { name: "medium-16", streams: 16, bytes: 100_000, hasTargets: false },
];

const metrics = [
  { key: "megabytesPerSecond", label: "throughput", unit: "MB/s", better: "more", bar: 0.8 },
  { key: "smallMs", label: "small request", unit: "ms", better: "less", bar: 1 / 1.5 },
] as const;

export const wanBench: Bench = {
  name: "wan",
  summary:
    "downloads, small requests, volumes and images at 80 ms and 0.5 % loss, compared with plain TCP",
  loads: [...downloads.map(({ name }) => name), "transfers", "endurance"],
  optInLoads: ["endurance"],
  defaults: { rounds: 2, seconds: 8 },
  run,
};

async function run(options: BenchOptions): Promise<readonly Case[]> {
  const unavailable = testHostsUnavailable();
  if (unavailable !== undefined) throw new UnableToRun(`This benchmark ${unavailable}.`);
  findPrograms(needed);
  options.log(describeLoad());
  await using temporary = await mkdtempDisposable(join(tmpdir(), "skein-bench-"));
  const directory = temporary.path;
  const skein = await buildPackage(directory);
  const load = buildLoad(directory, "wan-server.c");
  await using hosts = await TestHosts.start(hostNumbers.length, { skein });
  const testbed = { ...options, hosts, directory, skein, load };
  using _wan = await startWan(testbed, hostNumbers);
  const origins = await startServers(testbed);
  const cases: Case[] = [];
  for (const download of downloads.filter(({ name }) => options.loads.includes(name)))
    cases.push(...(await measureDownloads(testbed, origins, download)));
  if (options.loads.includes("transfers"))
    cases.push(...(await measureTransfers(testbed, origins.plain)));
  if (options.loads.includes("endurance")) cases.push(...(await measureEndurance(testbed)));
  return cases;
}

/** Starts the cluster, and the server on m1 both as a service and as a plain process. */
async function startServers(testbed: ClusterTestbed): Promise<Origins> {
  const { hosts, load, directory, signal } = testbed;
  hosts.spawn(1, [load, String(plainPort)], { logFile: join(directory, "server.log") });
  await Promise.all([importLoad(testbed, [1]), startCluster(testbed, [[], [], []])]);
  await up(testbed, "wan", {
    image,
    pull_policy: "never",
    command: ["/load", "80"],
    "x-machines": ["m1"],
    "x-ingress": [{ host: hostHeader, port: 80, tls: "off" }],
  });
  await waitForVoters(testbed);
  const [service] = await createClient(testbed).call("listServices", { signal });
  if (!service?.address) throw new UnableToRun("The service has no virtual IP.");
  const origins = {
    service: `http://${service.address}`,
    plain: `http://${hosts.address(1)}:${plainPort}`,
    ingress: `http://${hosts.address(2)}`,
  };
  for (const origin of Object.values(origins)) {
    const curl = ["curl", "-fsSm5", "--noproxy", "*", "-H", `Host: ${hostHeader}`, `${origin}/0`];
    const probe = async () => void (await runOn(testbed, 2, ...curl));
    await retryUntilSuccess(`${origin} does not respond`, probe, testbed);
  }
  return origins;
}

async function measureDownloads(
  testbed: ClusterTestbed,
  origins: Origins,
  { name, streams, bytes, hasTargets }: Download,
): Promise<readonly Case[]> {
  const { rounds, seconds, log } = testbed;
  const client = [process.execPath, join(import.meta.dirname, "wan-client.ts")];
  const samples: Record<keyof Origins, WanSample[]> = { service: [], plain: [], ingress: [] };
  for (let round = 0; round < rounds; round += 1) {
    for (const path of ["service", "plain", "ingress"] as const) {
      const job: WanJob = { origin: origins[path], hostHeader, streams, bytes, seconds };
      const sample: WanSample = JSON.parse(await runOn(testbed, 2, ...client, JSON.stringify(job)));
      samples[path].push(sample);
      log(
        `${name}, ${path}: ${sample.megabytesPerSecond.toFixed(2)} MB/s, ${sample.smallMs.toFixed(0)} ms`,
      );
    }
  }
  return (["service", "ingress"] as const).flatMap((path) =>
    metrics.map(({ key, label, unit, better, bar }) =>
      toCase({
        name: `${name}: ${path}, ${label}`,
        unit,
        better,
        ours: samples[path].map((sample) => sample[key]),
        peer: samples.plain.map((sample) => sample[key]),
        peerName: "plain TCP",
        bar: hasTargets ? bar : null,
      }),
    ),
  );
}
