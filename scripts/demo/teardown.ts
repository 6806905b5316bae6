// Stops a demo's processes and removes its containers, images, firewall rules and files.

import { readdirSync, readFileSync, readlinkSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { capture } from "./cluster.ts";
import { demoLabel, demoRepository, hasEngine } from "./image.ts";
import { cleanUpDemoNetwork } from "./network.ts";

/** The prefix of demo directories. Every demo process has its directory in its arguments. */
export const demoPrefix = "skein-demo-";

/** A daemon abandons its graceful shutdown after 4.5 s. */
const gracefulStopMs = 6_000;
const pollMs = 50;

type ProcessInfo = { readonly pid: number; readonly argv: readonly string[] };

/** Returns the pid of a running demo, and the directories of demos that left something behind. */
export function findDemos(): {
  readonly running: number | undefined;
  readonly left: readonly string[];
} {
  const directories = readdirSync(tmpdir())
    .filter((name) => name.startsWith(demoPrefix))
    .map((name) => join(tmpdir(), name));
  const tours = directories
    .flatMap(findProcesses)
    .filter(({ argv }) => argv.some((each) => each.endsWith("/tour.ts")));
  const left = directories.filter((each) => readdirSync(each).some((name) => !isLog(name)));
  return { running: tours[0]?.pid, left };
}

/**
 * Removes everything of a demo. It discovers what exists, so it works however far the demo got and
 * whichever process started it.
 */
export async function tearDownDemo(
  directory: string,
  { keepsLogs }: { readonly keepsLogs: boolean },
): Promise<void> {
  await stopProcessesIn(directory);
  await cleanUpDemoNetwork();
  if (hasEngine()) await removeFromEngine(directory);
  for (const name of readdirSync(directory)) {
    if (!keepsLogs || !isLog(name)) rmSync(join(directory, name), { recursive: true, force: true });
  }
  if (!keepsLogs) rmSync(directory, { recursive: true, force: true });
}

/** Stops the daemons, proxies and replicas that were started with a path in `directory`. */
export async function stopProcessesIn(directory: string): Promise<void> {
  // Gracefully first, so that a daemon completes its requests to the engine.
  const deadline = performance.now() + gracefulStopMs;
  const daemons = () => findProcesses(directory).filter(({ argv }) => argv.includes("daemon"));
  for (const { pid } of daemons()) signal(pid, "SIGINT");
  while (daemons().length > 0 && performance.now() < deadline) await sleep(pollMs);
  for (let left = findProcesses(directory); left.length > 0; left = findProcesses(directory)) {
    for (const { pid } of left) signal(pid, "SIGKILL");
    await sleep(pollMs);
  }
}

async function removeFromEngine(directory: string): Promise<void> {
  // Detached, so that a Ctrl-C does not interrupt the cleanup.
  const docker = (...args: readonly string[]) => capture("docker", args, { isDetached: true });
  const label = `label=${demoLabel}=${basename(directory)}`;
  const { stdout } = await docker("ps", "-aq", "--filter", label);
  const containers = stdout.split("\n").filter((id) => id !== "");
  if (containers.length > 0) await docker("rm", "-f", "-v", ...containers);
  // Includes the tags that daemons have added.
  const named = await docker("images", "--format={{.Repository}}:{{.Tag}}", demoRepository);
  await docker("rmi", ...named.stdout.split("\n").filter((tag) => tag !== ""));
}

function isLog(name: string): boolean {
  return name.endsWith(".log");
}

/**
 * Finds the daemons, proxies, commands and process-runtime replicas that have a path in `directory`
 * among their arguments. Other programs, such as a user's `less`, are excluded.
 */
function findProcesses(directory: string): readonly ProcessInfo[] {
  const ours = ["node", basename(realpathSync("/bin/sh"))];
  return readdirSync("/proc").flatMap((name) => {
    const pid = Number(name);
    if (!Number.isInteger(pid) || pid === process.pid) return [];
    try {
      const argv = readFileSync(`/proc/${name}/cmdline`, "utf8").split("\0");
      if (!argv.some((each) => each.includes(directory))) return [];
      // Reinstalling the package unlinks the running executable.
      const program = basename(readlinkSync(`/proc/${name}/exe`).replace(/ \(deleted\)$/, ""));
      return ours.includes(program) ? [{ pid, argv }] : [];
    } catch {
      // The process has exited, or belongs to another user.
      return [];
    }
  });
}

function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch {
    // The process has already exited.
  }
}
