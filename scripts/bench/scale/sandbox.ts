import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempDisposable, readFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { UnableToRun } from "../errors.ts";
import { findPrograms } from "../processes.ts";
import type { BenchOptions } from "../report.ts";
import type { Measurements } from "./sandbox-process.ts";

/**
 * Runs a measurement in its own network, mount and PID namespaces. They have no route out, keep
 * service discovery off the host's firewall, and end all their processes with the measurement.
 * `wrapper` is a command prefix that runs inside them.
 */
export async function runInSandbox<Name extends keyof Measurements>(
  name: Name,
  size: number,
  { rounds, seconds, signal }: BenchOptions,
  wrapper: readonly string[] = [],
): Promise<Awaited<ReturnType<Measurements[Name]>>> {
  if (process.getuid?.() !== 0) throw new UnableToRun(`The load ${name}-${size} needs root.`);
  findPrograms([
    { program: "ip", package: "iproute2" },
    { program: "nft", package: "nftables" },
    { program: "busybox", package: "busybox-static" },
  ]);
  await using temporary = await mkdtempDisposable(join(tmpdir(), "skein-bench-"));
  const directory = temporary.path;
  const isolate = "--pdeathsig KILL unshare --net --mount-proc --pid --fork --kill-child".split(
    " ",
  );
  // The shell stays as PID 1, and reaps orphans.
  const init = ["sh", "-ec", 'mount -t tmpfs tmpfs /run; ip link set lo up; "$@"; exit', "sh"];
  const script = join(import.meta.dirname, "sandbox-process.ts");
  const options = JSON.stringify({ size, rounds, seconds, directory });
  const command = [...wrapper, process.execPath, script, name, options];
  const child = spawn("setpriv", [...isolate, ...init, ...command], {
    stdio: ["ignore", "ignore", "inherit"],
    killSignal: "SIGKILL",
    signal,
  });
  const [status] = await once(child, "exit");
  if (status !== 0) throw new UnableToRun(`The load ${name}-${size} failed: see above.`);
  return JSON.parse(await readFile(join(directory, "result.json"), "utf8"));
}
