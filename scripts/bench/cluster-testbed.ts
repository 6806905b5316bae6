// Runs a cluster on test hosts for the discovery and edge benchmarks.

import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, readlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import type { TestHosts } from "../../test/e2e/test-hosts.ts";
import { UnableToRun } from "./errors.ts";
import { retryUntilSuccess } from "./orchestrate-testbed.ts";
import type { BenchOptions } from "./report.ts";

export type ClusterTestbed = BenchOptions & {
  readonly hosts: TestHosts;
  readonly directory: string;
  /** Paths of the programs. */
  readonly skein: string;
  readonly load: string;
};

/** Builds a static load generator or server. Its directory serves as a complete image. */
export function buildLoad(directory: string, sourceName = "discovery-load.c"): string {
  mkdirSync(join(directory, "image"));
  const program = join(directory, "image", "load");
  const source = join(import.meta.dirname, sourceName);
  const args = ["-O2", "-static", "-Wl,-z,stack-size=1048576", "-o", program, source];
  const { status, stderr } = spawnSync("musl-gcc", args, { encoding: "utf8" });
  if (status !== 0) throw new UnableToRun(`${source} does not compile: ${stderr}`);
  return program;
}

export const image = "skein-bench/load";

export async function importLoad(testbed: ClusterTestbed, hosts: readonly number[]): Promise<void> {
  const script = `tar -C "$0" -c . | docker import - ${image}`;
  for (const host of hosts) await runOn(testbed, host, "sh", "-c", script, dirname(testbed.load));
}

/** Runs a command on a host and returns its stdout. @throws UnableToRun if it fails */
export async function runOn(
  { hosts, signal }: ClusterTestbed,
  host: number,
  ...argv: readonly string[]
): Promise<string> {
  signal.throwIfAborted();
  const { status, stdout, stderr } = await hosts.execAsync(host, argv);
  if (status === 0) return stdout.trim();
  throw new UnableToRun(`${argv.join(" ")} exited with ${status} on m${host}: ${stderr.trim()}`);
}

/** Starts one daemon per host with the given flags. The first creates the cluster and leads it. */
export async function startCluster(
  testbed: ClusterTestbed,
  [first = [], ...others]: readonly (readonly string[])[],
): Promise<void> {
  await startDaemon(testbed, 1, ...first);
  const token = await runOn(testbed, 1, testbed.skein, "token", "create");
  const joining = [`--join=${testbed.hosts.address(1)}:7946`, `--token=${token}`];
  for (const [i, flags] of others.entries())
    await startDaemon(testbed, i + 2, ...joining, ...flags);
}

async function startDaemon(
  testbed: ClusterTestbed,
  host: number,
  ...flags: readonly string[]
): Promise<void> {
  testbed.hosts.startDaemon(host, ...flags);
  const probe = async () => void (await runOn(testbed, host, testbed.skein, "ls"));
  await retryUntilSuccess(`The daemon of m${host} did not start`, probe, testbed);
}

/** Finds the outer pid of the test host's process that has `word` among its arguments. */
export async function findProcessOn(
  testbed: ClusterTestbed,
  host: number,
  word: string,
): Promise<number> {
  const namespace = await runOn(testbed, host, "readlink", "/proc/self/ns/pid");
  const found = readdirSync("/proc").find((pid) => {
    try {
      if (readlinkSync(`/proc/${pid}/ns/pid`) !== namespace) return false;
      return readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0").includes(word);
    } catch {
      return false; // Not a process, or it has exited.
    }
  });
  if (found === undefined) throw new UnableToRun(`No ${word} runs on m${host}.`);
  return Number(found);
}
