// Lets `npm test` run beside a higher tier on the same host, and never wait for it.

import { createHash } from "node:crypto";
import { acquireHostLock, waitForRelease } from "./host-lock.mjs";
import type { FileResult, JobOptions } from "./test-jobs.ts";
import { type PlannedJob, tierOf } from "./test-plan.ts";
import type { Tier } from "./test-tiers.ts";

type LockOptions = {
  readonly tier: Tier;
  /** What other runs print while they wait for this one. */
  readonly description: string;
  readonly print: (line: string) => void;
  /** The start of the locks' names. */
  readonly scope?: string;
};

type Attempt = Pick<JobOptions, "signal" | "onResult">;
type RunJob = (job: PlannedJob, attempt: Attempt) => Promise<void>;

const pollMs = 500;

export class TestLocks {
  readonly #options: Required<LockOptions>;

  constructor(options: LockOptions) {
    this.#options = { scope: "tests", ...options };
  }

  /** One run of the fast tier uses a host at a time, and one of a higher tier. */
  async acquireRun(signal: AbortSignal): Promise<() => void> {
    const { tier, scope, description, print } = this.#options;
    return await acquireHostLock(tier === "fast" ? this.#fastRunLock : scope, {
      description,
      onWait: (holder) => print(`waiting for another run: ${holder} …`),
      signal,
    });
  }

  /** Two runs that remove the same leftovers would fail on each other's mounts. */
  async whileCleaning(clean: () => Promise<void>, signal: AbortSignal): Promise<void> {
    const release = await this.#acquire("leftovers", signal);
    await clean().finally(release);
  }

  /**
   * Runs a job while no other run has it, because its files have fixed addresses and directories.
   * A higher tier stops its fast files when `npm test` wants them, and finishes them afterwards. It
   * also repeats a file that must run alone, if that has failed beside `npm test`.
   */
  async runJob(job: PlannedJob, attempt: Attempt, run: RunJob): Promise<void> {
    const { tier, print } = this.#options;
    const { signal } = attempt;
    const givesWay = tier !== "fast" && job.files.every((file) => tierOf(file) === "fast");
    const isAlone = tier !== "fast" && job.phase === "alone";
    const left = new Set(job.files);
    for (let isRepeat = false; left.size > 0 && !signal.aborted; isRepeat = true) {
      if (isRepeat) print(`npm test has disturbed ${job.name}, which starts again after it`);
      if (isRepeat || isAlone) await waitForRelease(this.#fastRunLock, () => undefined, signal);
      const wanted = new AbortController();
      using fastRuns = isAlone ? this.#watchFastRuns(job.name) : undefined;
      const onResult = (result: FileResult) => {
        if (fastRuns?.hasSeenOne && result.failures.length > 0) return;
        left.delete(result.file);
        attempt.onResult(result);
      };
      const release = await this.#acquire(job.name, signal, () => givesWay && wanted.abort());
      const stop = AbortSignal.any([signal, wanted.signal]);
      await run({ ...job, files: [...left] }, { signal: stop, onResult }).finally(release);
      if (!wanted.signal.aborted && !fastRuns?.hasSeenOne) return;
    }
  }

  get #fastRunLock(): string {
    return `${this.#options.scope}-fast`;
  }

  /** Returns at once if the signal has aborted. */
  async #acquire(name: string, signal: AbortSignal, onWanted = () => {}): Promise<() => void> {
    const { scope, description } = this.#options;
    // The address of a socket is too short for a path.
    const hash = createHash("sha256").update(`${scope} ${name}`).digest("hex");
    try {
      return await acquireHostLock(hash, { description, onWait: () => {}, onWanted, signal });
    } catch (error) {
      if (signal.aborted) return () => {};
      throw error;
    }
  }

  #watchFastRuns(jobName: string): Disposable & { readonly hasSeenOne: boolean } {
    const stopping = new AbortController();
    const watch = {
      hasSeenOne: false,
      [Symbol.dispose]: () => {
        clearInterval(timer);
        stopping.abort();
      },
    };
    const onSeen = () => {
      watch.hasSeenOne = true;
      this.#options.print(`npm test runs beside ${jobName}, which is repeated if it fails`);
      clearInterval(timer);
    };
    const poll = () => void waitForRelease(this.#fastRunLock, onSeen, stopping.signal);
    const timer = setInterval(poll, pollMs);
    return watch;
  }
}
