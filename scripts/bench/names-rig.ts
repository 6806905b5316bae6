// Runs a cluster on test hosts for the discovery and edge benchmarks.

import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, readlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Machines } from "../../test/e2e/machines.ts";
import { UnableToRun } from "./errors.ts";
import { untilWorks } from "./orchestrate-sides.ts";
import type { BenchOptions } from "./report.ts";

export type NamesRig = BenchOptions & {
  readonly machines: Machines;
  readonly directory: string;
  /** Paths of the programs. */
  readonly skein: string;
  readonly load: string;
};

/** Builds the static load generator. Its directory serves as a complete image. */
export function buildLoad(directory: string): string {
  mkdirSync(join(directory, "image"));
  const program = join(directory, "image", "load");
  const source = join(import.meta.dirname, "discovery-load.c");
  const args = ["-O2", "-static", "-Wl,-z,stack-size=1048576", "-o", program, source];
  const { status, stderr } = spawnSync("musl-gcc", args, { encoding: "utf8" });
  if (status !== 0) throw new UnableToRun(`${source} does not compile: ${stderr}`);
  return program;
}

export const image = "skein-bench/load";

export async function importLoad(rig: NamesRig, machines: readonly number[]): Promise<void> {
  const script = `tar -C "$0" -c . | docker import - ${image}`;
  for (const machine of machines) await runOn(rig, machine, "sh", "-c", script, dirname(rig.load));
}

/** Runs a command on a host and returns its stdout. @throws UnableToRun if it fails */
export async function runOn(
  { machines, signal }: NamesRig,
  machine: number,
  ...argv: readonly string[]
): Promise<string> {
  signal.throwIfAborted();
  const { status, stdout, stderr } = await machines.execAsync(machine, argv);
  if (status === 0) return stdout.trim();
  throw new UnableToRun(`${argv.join(" ")} exited with ${status} on m${machine}: ${stderr.trim()}`);
}

/** Starts one daemon per host with the given flags. The first creates the cluster and leads it. */
export async function startCluster(
  rig: NamesRig,
  [first = [], ...others]: readonly (readonly string[])[],
): Promise<void> {
  await startDaemon(rig, 1, ...first);
  const token = await runOn(rig, 1, rig.skein, "token", "create");
  const joining = [`--join=${rig.machines.address(1)}:7946`, `--token=${token}`];
  for (const [i, flags] of others.entries()) await startDaemon(rig, i + 2, ...joining, ...flags);
}

async function startDaemon(
  rig: NamesRig,
  machine: number,
  ...flags: readonly string[]
): Promise<void> {
  rig.machines.startDaemon(machine, ...flags);
  const ask = async () => void (await runOn(rig, machine, rig.skein, "ls"));
  await untilWorks(`The daemon of m${machine} did not start`, ask, rig);
}

/** Finds the outer pid of the test host's process that has `word` among its arguments. */
export async function processOn(rig: NamesRig, machine: number, word: string): Promise<number> {
  const namespace = await runOn(rig, machine, "readlink", "/proc/self/ns/pid");
  const found = readdirSync("/proc").find((pid) => {
    try {
      if (readlinkSync(`/proc/${pid}/ns/pid`) !== namespace) return false;
      return readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0").includes(word);
    } catch {
      return false; // Not a process, or it has exited.
    }
  });
  if (found === undefined) throw new UnableToRun(`No ${word} runs on m${machine}.`);
  return Number(found);
}
