// Runs test files in one process, within their time limits.

import { type ChildProcess, spawn } from "node:child_process";
import { addAbortListener } from "node:events";
import { chmodSync, mkdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { createOwnedDirectory, ownerVariable } from "./leftovers/owner.ts";
import { stopOwnedProcesses } from "./leftovers/processes.ts";
import { root } from "./run.ts";
import { startProcessClock } from "./test-clock.ts";
import { StepWatcher, type StuckStep } from "./test-step-watcher.ts";
import { skippedStepsVariable } from "./test-steps.ts";

export type TestProcess = {
  readonly files: readonly string[];
  readonly timeoutSeconds: number;
  /** The limit of each case. Without it, cases have only the timeouts that they declare. */
  readonly caseTimeoutSeconds?: number | undefined;
  /** Runs at the lowest CPU priority. */
  readonly isLowPriority?: boolean;
  /** The first seed of its property tests and simulations. They have a fixed one by default. */
  readonly seed?: string | undefined;
  /** A command that runs the process's command, as `nsenter` does. */
  readonly wrapper?: readonly string[] | undefined;
};

export type ProcessEnd = {
  /** How the process failed. Undefined if it exited with 0. */
  readonly problem: string | undefined;
  /** The step for which it was stopped. */
  readonly stuck?: StuckStep;
};

type ProcessOptions = {
  readonly env: Readonly<Record<string, string>>;
  readonly signal: AbortSignal;
  /** The ids of the cases that have timed out in an earlier process. */
  readonly skippedIds: readonly string[];
  readonly onLine: (line: string) => void;
};

/** A hanging test reports its own timeout. If it cannot, it is stopped this many seconds later. */
const graceSeconds = 15;

/** Whether the files run in `test-together.ts`, which prints a line at the end of each. */
export function runsTogether({ files, caseTimeoutSeconds }: TestProcess): boolean {
  return files.length > 1 || caseTimeoutSeconds !== undefined;
}

/** Whether the limits leave out the time of waiting for a core. */
function usesProcessClock({ isLowPriority = false, caseTimeoutSeconds }: TestProcess): boolean {
  return isLowPriority || caseTimeoutSeconds !== undefined;
}

/** Resolves when the process has ended, and every process that it started. */
export async function runProcess(test: TestProcess, options: ProcessOptions): Promise<ProcessEnd> {
  const { owner, variables } = createJobDirectory();
  const child = spawnTest(test, { ...options, env: { ...options.env, ...variables } });
  const reader = createInterface({ input: child.stdout as Readable }).on("line", options.onLine);
  const hasRead = new Promise((resolve) => reader.once("close", resolve));

  const { promise, resolve: end } = Promise.withResolvers<ProcessEnd>();
  child.once("error", (error) => end({ problem: `cannot start: ${error.message}` }));
  child.once("exit", (code, signal) => {
    end({ problem: code === 0 ? undefined : `exited: ${signal ?? `status ${code}`}` });
  });
  using _interruption = addAbortListener(options.signal, () => end({ problem: "interrupted" }));
  const limits = enforceLimits(test, child, (limitEnd) => {
    // Stopping its children may unblock the process, but it has no further results.
    reader.off("line", options.onLine);
    end(limitEnd);
  });
  const ended = await promise;
  limits[Symbol.dispose]();

  // A test that fails or crashes can leave daemons, which would hold the next job's addresses.
  await stopOwnedProcesses(owner);
  await hasRead;
  return ended;
}

function spawnTest(test: TestProcess, { env, skippedIds }: ProcessOptions): ChildProcess {
  const { files, timeoutSeconds, isLowPriority = false, seed, wrapper = [] } = test;
  const isWatched = test.caseTimeoutSeconds !== undefined;
  const argv = runsTogether(test) ? ["scripts/test-together.ts", ...files] : files;
  return spawn("nice", ["-n", isLowPriority ? "19" : "0", ...wrapper, process.execPath, ...argv], {
    cwd: root,
    stdio: isWatched ? ["ignore", "pipe", "pipe", "pipe"] : ["ignore", "pipe", "inherit"],
    env: {
      ...process.env,
      ...env,
      SIM_FROM: seed,
      TAP_TIMEOUT: usesProcessClock(test) ? "0" : String(timeoutSeconds),
      [skippedStepsVariable]: isWatched ? JSON.stringify(skippedIds) : undefined,
    },
  });
}

/** Calls `end` when the process or one of its cases has exceeded its limit. */
function enforceLimits(
  test: TestProcess,
  child: ChildProcess,
  end: (end: ProcessEnd | Promise<ProcessEnd>) => void,
): Disposable {
  const limitSeconds = test.timeoutSeconds + graceSeconds;
  const expire = () => end({ problem: `stopped: after ${limitSeconds} s` });
  if (child.pid === undefined || !usesProcessClock(test)) {
    return setTimeout(expire, limitSeconds * 1_000);
  }
  const { caseTimeoutSeconds } = test;
  const watcher = caseTimeoutSeconds === undefined ? undefined : new StepWatcher(child);
  let usedMs = 0;
  const clock = startProcessClock(child.pid, (ms) => {
    usedMs += ms;
    if (usedMs > limitSeconds * 1_000) expire();
    const step = watcher?.advance(ms, (caseTimeoutSeconds ?? 0) * 1_000);
    if (watcher === undefined || step === undefined) return;
    clock[Symbol.dispose]();
    const problem = `timed out after ${caseTimeoutSeconds} s`;
    end(watcher.examine(step).then((stuck) => ({ problem, stuck })));
  });
  return clock;
}

/** Gives a job a name, and a temporary and a home directory, which the runner removes at its end. */
function createJobDirectory() {
  // Not in the checkout: sockets are created here, and their paths are limited to 107 bytes.
  const directory = createOwnedDirectory(tmpdir());
  // As root, some tests switch to another user.
  chmodSync(directory, 0o711);
  const home = join(directory, "home");
  mkdirSync(home);
  const owner = basename(directory);
  return { owner, variables: { [ownerVariable]: owner, TMPDIR: directory, HOME: home } };
}
