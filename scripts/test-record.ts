// Keeps the test files that failed when they last ran, for `--failed`.

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { TapLines } from "./tap-lines.ts";
import { endOfFile, type JobResult } from "./test-jobs.ts";
import { isDeferred, type PlannedJob } from "./test-plan.ts";
import type { Tier } from "./test-tiers.ts";

/** How long a file took, ms. */
export type FileTime = readonly [file: string, ms: number];

type Failure = {
  readonly file: string;
  readonly engine?: PlannedJob["engine"];
  /** The run's random seed, which `--failed` uses again. */
  readonly seed?: string | undefined;
};

export function listFileTimes(job: PlannedJob, { lines, tookMs }: JobResult): readonly FileTime[] {
  if (job.files.length === 1) return [[job.name, tookMs]];
  return lines.flatMap((line): FileTime[] => {
    const [, file, ms] = endOfFile.exec(line) ?? [];
    return file === undefined ? [] : [[file, Number(ms)]];
  });
}

/** The files of a job that failed, or that did not run to their end because the process died. */
export function findFailedFiles(
  files: readonly string[],
  { lines, problem }: JobResult,
  tier: Tier,
): readonly string[] {
  const passed = new Set<string>();
  let output: string[] = [];
  for (const line of lines) {
    const file = endOfFile.exec(line)?.[1];
    if (file === undefined) {
      output.push(line);
      continue;
    }
    if (!hasFailure(output, tier)) passed.add(file);
    output = [];
  }
  const others = files.filter((file) => !passed.has(file));
  const isLastOutputClean = problem === undefined && !hasFailure(output, tier);
  if (files.length === 1) return isLastOutputClean ? [] : files;
  // A process that fails after all of its files have passed does not show which one is at fault.
  return others.length === 0 && !isLastOutputClean ? files : others;
}

/** In the `ci` tier, a test that cannot run has failed. */
function hasFailure(output: readonly string[], tier: Tier): boolean {
  const parser = new TapLines(() => undefined);
  for (const line of output) parser.push(line);
  const { failures, skips } = parser.totals;
  return failures.length > 0 || (tier === "ci" && !skips.every(isDeferred));
}

/**
 * The failures of one tier. A file stays until it has passed, so a run of other files or an
 * interrupted run forgets none.
 */
export class FailureRecord {
  readonly #path: string;
  #failures: readonly Failure[];

  constructor(path: string) {
    this.#path = path;
    this.#failures = existsSync(path) ? JSON.parse(readFileSync(path, "utf8")) : [];
  }

  /** Replaces what is recorded for the files of a job. */
  update(job: PlannedJob, failedFiles: readonly string[]): void {
    const { engine, seed } = job;
    const others = this.#failures.filter(
      (failure) => failure.engine !== engine || !job.files.includes(failure.file),
    );
    this.#failures = [...others, ...failedFiles.map((file) => ({ file, engine, seed }))];
    writeFileSync(this.#path, JSON.stringify(this.#failures, undefined, 2));
  }

  /** Reduces jobs to their files that have failed, with the seed that they had then. */
  selectFailed(jobs: readonly PlannedJob[]): readonly PlannedJob[] {
    return jobs.flatMap((job) => {
      const failures = this.#failures.filter(
        ({ file, engine }) => engine === job.engine && job.files.includes(file),
      );
      const [first] = failures;
      if (first === undefined) return [];
      return [{ ...job, files: failures.map(({ file }) => file), seed: first.seed }];
    });
  }
}
