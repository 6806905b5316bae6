// Finds and stops the processes of a test, including daemons that have outlived their parents.

import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { ownerVariable } from "./owner.ts";

/** A daemon abandons its graceful shutdown after 4.5 s. */
const gracefulStopMs = 6_000;
/** A process that survives SIGKILL for this long is stuck in the kernel. */
const forcedStopMs = 60_000;
const pollMs = 50;

type ProcessInfo = { readonly pid: number; readonly parent: number; readonly isOwned: boolean };

/**
 * Stops every process whose owner's name begins with `prefix`: with SIGTERM first, and with SIGKILL
 * if it is still there after `graceMs`.
 */
export async function stopOwnedProcesses(prefix: string, graceMs = gracefulStopMs): Promise<void> {
  const startedAt = performance.now();
  let left = findOwnedProcesses(prefix, []);
  for (const pid of left) sendSignal(pid, "SIGTERM");
  while (left.length > 0) {
    await sleep(pollMs);
    left = findOwnedProcesses(prefix, left);
    const elapsedMs = performance.now() - startedAt;
    if (elapsedMs < graceMs) continue;
    if (left.length > 0 && elapsedMs > graceMs + forcedStopMs) {
      throw new Error(`The processes ${left.join(", ")} of ${prefix} do not end after SIGKILL.`);
    }
    for (const pid of left) sendSignal(pid, "SIGKILL");
  }
}

/** The process that `unshare` or `nsenter` has forked. Undefined before that, and after its end. */
export function findChildPid(pid: number | undefined): number | undefined {
  const children = readOrEmpty(() => readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8"));
  return children === "" ? undefined : Number.parseInt(children, 10);
}

/**
 * Returns the owner's processes and their descendants. `known` has those of the previous search,
 * because a child is no longer a descendant once its parent has ended.
 */
function findOwnedProcesses(prefix: string, known: readonly number[]): readonly number[] {
  const all = readdirSync("/proc")
    .map(Number)
    .filter((pid) => Number.isInteger(pid) && pid !== process.pid)
    .flatMap((pid) => inspectProcess(pid, prefix) ?? []);
  const children = Map.groupBy(all, ({ parent }) => parent);
  const found = new Set(all.filter(({ pid, isOwned }) => isOwned || known.includes(pid)));
  // The iteration of a set includes the members that are added meanwhile.
  for (const { pid } of found) {
    for (const child of children.get(pid) ?? []) found.add(child);
  }
  return [...found].map(({ pid }) => pid);
}

/** Undefined if the process has exited. */
function inspectProcess(pid: number, prefix: string): ProcessInfo | undefined {
  const stat = readOrEmpty(() => readFileSync(`/proc/${pid}/stat`, "utf8"));
  // The program's name comes first, in parentheses, and may contain anything.
  const [state, parent, , , terminal] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  if (stat === "" || state === "Z") return undefined;

  const environment = readOrEmpty(() => readFileSync(`/proc/${pid}/environ`, "utf8"));
  const hasOwnerVariable = environment.includes(`${ownerVariable}=${prefix}`);
  // Replicas and hooks get an environment of their own, so they are recognised by their files.
  // A process with a terminal may be a person who looks at those files.
  const hasTerminal = terminal !== "0";
  const isOwned = hasOwnerVariable || (!hasTerminal && usesDirectory(pid, prefix));
  return { pid, parent: Number(parent), isOwned };
}

function usesDirectory(pid: number, prefix: string): boolean {
  const workingDirectory = readOrEmpty(() => readlinkSync(`/proc/${pid}/cwd`));
  const commandLine = readOrEmpty(() => readFileSync(`/proc/${pid}/cmdline`, "utf8"));
  return workingDirectory.includes(`/${prefix}`) || commandLine.includes(`/${prefix}`);
}

export function readOrEmpty(read: () => string): string {
  try {
    return read();
  } catch {
    return ""; // The process has exited, or belongs to another user.
  }
}

function sendSignal(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch {
    // The process has already exited.
  }
}
