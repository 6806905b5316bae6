// Runs certificate issuance attempts with bounded concurrency and backoff.

import { messageOf } from "../../lib/index.ts";
import type { Wish } from "../../model/state/certificates/wanted.ts";
import { storedHost } from "../../model/state/index.ts";
import { HostFile } from "./host-file.ts";
import { obtain } from "./obtain.ts";
import type { IssuingParts } from "./parts.ts";

const maxJobs = 8;
const firstPauseMs = 2_000;
const maxPauseMs = 300_000;

type Running = { readonly source: string; readonly ending: AbortController; done: Promise<void> };
type Pause = {
  readonly source: string;
  /** The host record's version. Any change to the record cancels the backoff. */
  readonly version: number;
  readonly lengthMs: number;
  readonly untilMs: number;
};

/**
 * Tracks the running issuance attempts, at most one per host name. Failures that never reach the
 * issuer, such as DNS that points elsewhere, back off in memory, so retries write nothing to the
 * Raft log.
 */
export class Jobs {
  readonly #parts: IssuingParts;
  readonly #onEnd: () => void;
  readonly #running = new Map<string, Running>();
  readonly #pauses = new Map<string, Pause>();

  constructor(parts: IssuingParts, onEnd: () => void) {
    this.#parts = parts;
    this.#onEnd = onEnd;
  }

  /**
   * Does nothing if the host has a job or the limit is reached. `onEnd` prompts the caller to
   * retry.
   */
  start(wish: Wish): void {
    const { host, source } = wish;
    if (this.#running.has(host) || this.#running.size >= maxJobs) return;
    const ending = new AbortController();
    this.#running.set(host, { source, ending, done: this.#run(wish, ending.signal) });
  }

  pauseMs({ host }: Wish): number {
    const { state, clock } = this.#parts;
    const pause = this.#pauses.get(host);
    const holds = pause?.version === storedHost(state.get(), host).version;
    return holds ? pause.untilMs - clock.monotonic() : 0;
  }

  /**
   * Cancels the jobs and backoffs of hosts that are no longer desired or whose source has changed.
   */
  keep(wishes: ReadonlyMap<string, Wish>): void {
    for (const [host, { source, ending }] of this.#running) {
      if (wishes.get(host)?.source !== source) ending.abort();
    }
    for (const [host, { source }] of this.#pauses) {
      if (wishes.get(host)?.source !== source) this.#pauses.delete(host);
    }
  }

  async end(): Promise<void> {
    this.keep(new Map());
    await Promise.all([...this.#running.values()].map(({ done }) => done));
  }

  async #run(wish: Wish, signal: AbortSignal): Promise<void> {
    const { state, clock, logger } = this.#parts;
    const { host, source } = wish;
    const file = new HostFile(this.#parts, host);
    const needsPause = await obtain({ ...this.#parts, ...wish, file, signal }).then(
      () => file.record.problem?.kind === "setup",
      (error: unknown) => {
        if (!signal.aborted)
          logger.warn({ host, error: messageOf(error) }, "failed to obtain certificate");
        return !signal.aborted;
      },
    );
    if (needsPause) {
      const before = this.#pauses.get(host);
      const lengthMs = before ? Math.min(1.5 * before.lengthMs, maxPauseMs) : firstPauseMs;
      const { version } = storedHost(state.get(), host);
      this.#pauses.set(host, { source, version, lengthMs, untilMs: clock.monotonic() + lengthMs });
    } else this.#pauses.delete(host);
    this.#running.delete(host);
    this.#onEnd();
  }
}
