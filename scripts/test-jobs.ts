// Runs test files in parallel processes and merges their TAP output.

import { spawn } from "node:child_process";
import { addAbortListener } from "node:events";
import { chmodSync, mkdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { createInterface } from "node:readline";
import { createOwnedDirectory, ownerVariable } from "./leftovers/owner.ts";
import { stopOwnedProcesses } from "./leftovers/processes.ts";
import { root } from "./run.ts";

/** A process that runs one test file, or the files of a folder. */
export interface TestJob {
  readonly name: string;
  readonly files: readonly string[];
  readonly timeoutSeconds: number;
  /** Runs at the lowest CPU priority. */
  readonly isLowPriority?: boolean;
  /** The first seed of its property tests and simulations. They have a fixed one by default. */
  readonly seed?: string | undefined;
  /** A command that runs the job's command, as `nsenter` does. */
  readonly wrapper?: readonly string[] | undefined;
}

export type JobResult = {
  /** Its TAP output. */
  readonly lines: readonly string[];
  /** How its process failed. Undefined if it exited with 0. */
  readonly problem: string | undefined;
  readonly tookMs: number;
};

type JobOptions = {
  readonly env: Readonly<Record<string, string>>;
  readonly signal: AbortSignal;
};

/** `test-together.ts` prints this line after each file. */
export const endOfFile = /^# (\S+) took (\d+) ms$/;

/** A hanging test reports its own timeout. If it cannot, it is stopped this many seconds later. */
const graceSeconds = 15;

/**
 * Runs jobs with bounded concurrency, and emits one TAP stream in which each is a subtest. tap's
 * own runner is not used: it preloads modules into every process, including those that tests spawn,
 * which dominates the run time of small files and CLI commands.
 */
export async function runJobs<Job extends TestJob>(
  jobs: readonly Job[],
  options: JobOptions & {
    readonly concurrency: number;
    readonly onLine: (line: string) => void;
    /** Not called for a job that the signal interrupts. */
    readonly onResult: (job: Job, result: JobResult) => void;
  },
): Promise<void> {
  const { concurrency, signal, onLine, onResult } = options;
  const queue = [...jobs];
  let ended = 0;
  onLine("TAP version 14");
  async function work(): Promise<void> {
    for (let job = queue.shift(); job !== undefined; job = queue.shift()) {
      if (signal.aborted) return;
      const result = await runJob(job, options);
      if (signal.aborted) return;
      // If a file has ended the process, the files after it get a new one.
      const startedCount = result.lines.filter((line) => endOfFile.test(line)).length + 1;
      const notStarted = job.files.slice(startedCount);
      if (notStarted.length > 0) queue.unshift({ ...job, files: notStarted });
      const { lines, problem, tookMs } = result;
      ended += 1;
      onLine(`# Subtest: ${job.name}`);
      for (const line of lines) if (line !== "TAP version 14") onLine(`    ${line}`);
      onLine(`${problem === undefined ? "" : "not "}ok ${ended} - ${job.name} # time=${tookMs}ms`);
      if (problem !== undefined) for (const line of ["---", problem, "..."]) onLine(`  ${line}`);
      onResult({ ...job, files: job.files.slice(0, startedCount) }, result);
    }
  }
  await Promise.all(Array.from({ length: concurrency }, work));
  onLine(`1..${ended}`);
}

/** Resolves when the job's process has ended, and every process that it started. */
async function runJob(job: TestJob, { env, signal }: JobOptions): Promise<JobResult> {
  const { files, timeoutSeconds, isLowPriority = false, seed, wrapper = [] } = job;
  const startedAt = performance.now();
  const { owner, variables } = createJobDirectory();
  const argv = files.length === 1 ? files : ["scripts/test-together.ts", ...files];
  const command = [...wrapper, process.execPath, ...argv];
  const child = spawn("nice", ["-n", isLowPriority ? "19" : "0", ...command], {
    cwd: root,
    stdio: ["ignore", "pipe", "inherit"],
    env: {
      ...process.env,
      ...env,
      ...variables,
      SIM_FROM: seed,
      TAP_TIMEOUT: String(timeoutSeconds),
    },
  });
  const lines: string[] = [];
  const reader = createInterface({ input: child.stdout }).on("line", (line) => lines.push(line));
  const hasRead = new Promise((resolve) => reader.once("close", resolve));

  const { promise: ended, resolve: end } = Promise.withResolvers<string | undefined>();
  child.once("error", (error) => end(`cannot start: ${error.message}`));
  child.once("exit", (code, exitSignal) => {
    end(code === 0 ? undefined : `exited: ${exitSignal ?? `status ${code}`}`);
  });
  const limitSeconds = timeoutSeconds + graceSeconds;
  const timer = setTimeout(() => end(`stopped: after ${limitSeconds} s`), limitSeconds * 1_000);
  using _interruption = addAbortListener(signal, () => end("stopped: by a signal"));
  const problem = await ended;
  clearTimeout(timer);

  // A test that fails or crashes can leave daemons, which would hold the next job's addresses.
  await stopOwnedProcesses(owner);
  await hasRead;
  return { lines, problem, tookMs: Math.round(performance.now() - startedAt) };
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
