import { readdirSync, readFileSync, readlinkSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { capture } from "./cluster.ts";
import { demoLabel, demoRepository, hasEngine } from "./image.ts";
import { removeFromNetwork } from "./network.ts";

/** How the names of demos' directories begin; everything that a demo runs names its own. */
export const demoPrefix = "skein-demo-";

/** A daemon gives up on an orderly end after 4.5 s. */
const orderlyEndMs = 6_000;
const pollMs = 50;

type Program = { readonly pid: number; readonly argv: readonly string[] };

/** The demo that is under way on this machine, and the directories of those that left something. */
export function demosOnThisMachine(): {
  readonly running: number | undefined;
  readonly left: readonly string[];
} {
  const directories = readdirSync(tmpdir())
    .filter((name) => name.startsWith(demoPrefix))
    .map((name) => join(tmpdir(), name));
  const tours = directories
    .flatMap(programsOf)
    .filter(({ argv }) => argv.some((each) => each.endsWith("/tour.ts")));
  const left = directories.filter((each) => readdirSync(each).some((name) => !isLog(name)));
  return { running: tours[0]?.pid, left };
}

/**
 * Ends all that a demo runs and removes what it made. It goes by what is there, so it does not
 * matter how far the demo had come, nor who started it.
 */
export async function endDemo(
  directory: string,
  { keepsLogs }: { readonly keepsLogs: boolean },
): Promise<void> {
  await endPrograms(directory);
  await removeFromNetwork();
  if (hasEngine()) await removeFromEngine(directory);
  for (const name of readdirSync(directory)) {
    if (!keepsLogs || !isLog(name)) rmSync(join(directory, name), { recursive: true, force: true });
  }
  if (!keepsLogs) rmSync(directory, { recursive: true, force: true });
}

/** Ends the daemons, proxies and replicas that were started with a path in a directory. */
export async function endPrograms(directory: string): Promise<void> {
  // In good order first: a daemon finishes what it has asked the engine for.
  const deadline = performance.now() + orderlyEndMs;
  const daemons = () => programsOf(directory).filter(({ argv }) => argv.includes("daemon"));
  for (const { pid } of daemons()) signal(pid, "SIGINT");
  while (daemons().length > 0 && performance.now() < deadline) await sleep(pollMs);
  for (let left = programsOf(directory); left.length > 0; left = programsOf(directory)) {
    for (const { pid } of left) signal(pid, "SIGKILL");
    await sleep(pollMs);
  }
}

async function removeFromEngine(directory: string): Promise<void> {
  // Out of reach of a Ctrl-C, which would end them half-way.
  const docker = (...args: readonly string[]) => capture("docker", args, { isDetached: true });
  const label = `label=${demoLabel}=${basename(directory)}`;
  const { stdout } = await docker("ps", "-aq", "--filter", label);
  const containers = stdout.split("\n").filter((id) => id !== "");
  if (containers.length > 0) await docker("rm", "-f", "-v", ...containers);
  // With the tags that daemons have given them.
  const named = await docker("images", "--format={{.Repository}}:{{.Tag}}", demoRepository);
  await docker("rmi", ...named.stdout.split("\n").filter((tag) => tag !== ""));
}

function isLog(name: string): boolean {
  return name.endsWith(".log");
}

/**
 * The processes that were started with a path in a directory: daemons, proxies, commands, and
 * replicas without an engine. A person's own look at it, say with `less`, is none of them.
 */
function programsOf(directory: string): readonly Program[] {
  const ours = ["node", basename(realpathSync("/bin/sh"))];
  return readdirSync("/proc").flatMap((name) => {
    const pid = Number(name);
    if (!Number.isInteger(pid) || pid === process.pid) return [];
    try {
      const argv = readFileSync(`/proc/${name}/cmdline`, "utf8").split("\0");
      if (!argv.some((each) => each.includes(directory))) return [];
      // A package that was installed anew leaves the running file without its name.
      const program = basename(readlinkSync(`/proc/${name}/exe`).replace(/ \(deleted\)$/, ""));
      return ours.includes(program) ? [{ pid, argv }] : [];
    } catch {
      // It has ended meanwhile, or is another user's.
      return [];
    }
  });
}

function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch {
    // It has ended meanwhile.
  }
}
