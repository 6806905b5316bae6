// Runs test files in parallel processes and merges their TAP output.

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { root } from "./run.ts";

/** A process that runs one test file, or the files of a folder. */
export interface TestJob {
  readonly name: string;
  readonly argv: readonly string[];
  readonly timeoutSeconds: number;
  /** Runs at the lowest CPU priority. */
  readonly isLowPriority?: boolean;
  /** A command that runs the job's command, as `nsenter` does. */
  readonly wrapper?: readonly string[] | undefined;
}

/** How long a file took, ms. */
export type FileTime = readonly [file: string, ms: number];

/** A hanging test reports its own timeout. If it cannot, it is killed this many seconds later. */
const graceSeconds = 15;

/**
 * Runs jobs with bounded concurrency, and emits one TAP stream in which each is a subtest. tap's
 * own runner is not used: it preloads modules into every process, including those that tests spawn,
 * which dominates the run time of small files and CLI commands.
 */
export async function runJobs(
  jobs: readonly TestJob[],
  options: {
    readonly concurrency: number;
    readonly env: Readonly<Record<string, string>>;
    readonly signal: AbortSignal;
    readonly onLine: (line: string) => void;
  },
): Promise<{ readonly failed: readonly string[]; readonly times: readonly FileTime[] }> {
  const { concurrency, env, signal, onLine } = options;
  const times: FileTime[] = [];
  const queue = jobs.values();
  let ended = 0;
  const failed: string[] = [];
  onLine("TAP version 14");
  async function work(): Promise<void> {
    for (const job of queue) {
      const { lines, problem, tookMs } = await runJob(job, { env, signal });
      if (signal.aborted) return;
      ended += 1;
      if (problem !== undefined) failed.push(job.name);
      const own = lines.flatMap((line): FileTime[] => {
        const [, file, ms] = /^# (\S+) took (\d+) ms$/.exec(line) ?? [];
        return file === undefined ? [] : [[file, Number(ms)]];
      });
      times.push(...(own.length === 0 ? [[job.name, tookMs] as const] : own));
      onLine(`# Subtest: ${job.name}`);
      for (const line of lines) if (line !== "TAP version 14") onLine(`    ${line}`);
      onLine(`${problem === undefined ? "" : "not "}ok ${ended} - ${job.name} # time=${tookMs}ms`);
      if (problem !== undefined) for (const line of ["---", problem, "..."]) onLine(`  ${line}`);
    }
  }
  await Promise.all(Array.from({ length: concurrency }, work));
  onLine(`1..${jobs.length}`);
  return { failed, times };
}

async function runJob(
  { argv, timeoutSeconds, isLowPriority = false, wrapper = [] }: TestJob,
  { env, signal }: { readonly env: Readonly<Record<string, string>>; readonly signal: AbortSignal },
): Promise<{
  readonly lines: readonly string[];
  readonly problem: string | undefined;
  readonly tookMs: number;
}> {
  const startedAt = performance.now();
  const command = [...wrapper, process.execPath, ...argv];
  const child = spawn("nice", ["-n", isLowPriority ? "19" : "0", ...command], {
    cwd: root,
    stdio: ["ignore", "pipe", "inherit"],
    env: { ...process.env, ...env, TAP_TIMEOUT: String(timeoutSeconds) },
    signal,
    timeout: (timeoutSeconds + graceSeconds) * 1_000,
    killSignal: "SIGKILL",
  });
  child.once("error", () => undefined); // Raised by an abort, which also kills the child.
  const lines: string[] = [];
  const reader = createInterface({ input: child.stdout }).on("line", (line) => lines.push(line));
  const read = new Promise((resolve) => reader.once("close", resolve));
  const problem = await new Promise<string | undefined>((resolve) => {
    child.once("exit", (code, exitSignal) => {
      resolve(code === 0 ? undefined : `exited: ${exitSignal ?? `status ${code}`}`);
    });
  });
  await read;
  return { lines, problem, tookMs: Math.round(performance.now() - startedAt) };
}
