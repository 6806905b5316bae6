// Keeps the results of a tier's files: for `--failed`, for their durations, and to resume a run.

import { createHash } from "node:crypto";
import { appendFileSync, existsSync, globSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { writeFileAtomicSync } from "../src/lib/io/atomic-file.ts";
import { root } from "./run.ts";
import type { FileResult } from "./test-jobs.ts";
import type { PlannedJob } from "./test-plan.ts";
import type { Tier } from "./test-tiers.ts";

export type RecordedResult = FileResult & {
  readonly engine?: PlannedJob["engine"];
  /** The run's random seed, which `--failed` and a resumed run use again. */
  readonly seed?: string | undefined;
  /** The code that was tested, in words. */
  readonly revision: string;
  /** Of the test file. */
  readonly hash: string;
  readonly recordedAt: number;
  /** How long its run had taken by then, without the breaks. */
  readonly runMs: number;
};

type Key = Pick<RecordedResult, "file" | "engine">;

/** An interrupted run is forgotten this long after its first result. */
const maxRunAgeMs = 7 * 24 * 3_600_000;

/** Identifies a file on an engine. */
export function nameOf({ file, engine }: Key): string {
  return engine === undefined ? file : `${file} on ${engine}`;
}

export function listNames(jobs: readonly PlannedJob[]): ReadonlySet<string> {
  return new Set(
    jobs.flatMap(({ files, engine }) => files.map((file) => nameOf({ file, engine }))),
  );
}

export function hasFailed({ failures }: FileResult): boolean {
  return failures.length > 0;
}

/** The last result of each file on each engine. */
export function selectLatest(results: readonly RecordedResult[]): readonly RecordedResult[] {
  return [...new Map(results.map((result) => [nameOf(result), result])).values()];
}

/** Reads a file with one result on each line. */
export function readResults(path: string): readonly RecordedResult[] {
  if (!existsSync(path)) return [];
  return readFileSync(path, "utf8")
    .split("\n")
    .flatMap((line) => {
      try {
        return [JSON.parse(line)];
      } catch {
        return []; // A power loss has cut it off, so its file runs again.
      }
    });
}

function formatResults(results: readonly RecordedResult[]): string {
  return results.map((result) => `${JSON.stringify(result)}\n`).join("");
}

function hashText(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 16);
}

function hashFile(file: string): string {
  const path = resolve(root, file);
  return existsSync(path) ? hashText(readFileSync(path, "utf8")) : "";
}

function keepFiles(jobs: readonly PlannedJob[], keeps: (key: Key) => boolean) {
  return jobs
    .map((job) => ({ ...job, files: job.files.filter((file) => keeps({ ...job, file })) }))
    .filter(({ files }) => files.length > 0);
}

type RecordOptions = {
  readonly directory: string;
  readonly tier: Tier;
  /** Everything that selects the run's tests. A run with the same text resumes this one. */
  readonly command?: string | undefined;
};

/**
 * `TIER.jsonl` has the last result of each file, whichever run it came from. A run that can be
 * resumed also has a file of its own until it ends, because another command may run only some cases
 * of a file. Only one run of a tier may use the directory at a time.
 */
export class TestRecord {
  readonly #tierPath: string;
  readonly #runPath: string | undefined;
  readonly #latest: readonly RecordedResult[];
  #run: RecordedResult[] = [];

  constructor({ directory, tier, command }: RecordOptions) {
    mkdirSync(directory, { recursive: true });
    for (const path of globSync(join(directory, `${tier}-*.jsonl`))) {
      const [first] = readResults(path);
      if (first === undefined || Date.now() - first.recordedAt > maxRunAgeMs) rmSync(path);
    }
    this.#tierPath = join(directory, `${tier}.jsonl`);
    this.#latest = selectLatest(readResults(this.#tierPath));
    // Writing them again also removes a line that was cut off, which would spoil the next one.
    writeFileAtomicSync(this.#tierPath, formatResults(this.#latest));
    if (command === undefined) return;
    this.#runPath = join(directory, `${tier}-${hashText(command)}.jsonl`);
    this.#run = [...readResults(this.#runPath)];
    writeFileAtomicSync(this.#runPath, formatResults(this.#run));
  }

  /** The last result of each file before this process. */
  get latest(): readonly RecordedResult[] {
    return this.#latest;
  }

  /** The results of this run in their order, from before its interruptions too. */
  get run(): readonly RecordedResult[] {
    return this.#run;
  }

  add(result: Omit<RecordedResult, "hash" | "recordedAt">): void {
    const recorded = { ...result, hash: hashFile(result.file), recordedAt: Date.now() };
    this.#run.push(recorded);
    appendFileSync(this.#tierPath, formatResults([recorded]));
    if (this.#runPath !== undefined) appendFileSync(this.#runPath, formatResults([recorded]));
  }

  /** Forgets this run, so that the same command starts a new one. */
  endRun(): void {
    this.#run = [];
    if (this.#runPath !== undefined) rmSync(this.#runPath, { force: true });
  }

  /**
   * Reduces jobs to the files that this run has yet to pass. A pass no longer counts once the test
   * file has changed, or has failed in another run.
   */
  selectUnfinished(jobs: readonly PlannedJob[]): readonly PlannedJob[] {
    const failed = new Set(this.#latest.filter(hasFailed).map(nameOf));
    const passed = selectLatest(this.#run)
      .filter((result) => !hasFailed(result) && !failed.has(nameOf(result)))
      .filter(({ file, hash }) => hash === hashFile(file));
    const finished = new Set(passed.map(nameOf));
    return keepFiles(jobs, (key) => !finished.has(nameOf(key)));
  }

  /** Reduces jobs to their files that have failed, with the seed that they had then. */
  selectFailed(jobs: readonly PlannedJob[]): readonly PlannedJob[] {
    const failed = new Map(this.#latest.filter(hasFailed).map((each) => [nameOf(each), each]));
    return keepFiles(jobs, (key) => failed.has(nameOf(key))).map((job) => {
      const [file = ""] = job.files;
      return { ...job, seed: failed.get(nameOf({ ...job, file }))?.seed };
    });
  }
}
