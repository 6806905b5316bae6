// Runs certificate issuance attempts with bounded concurrency and backoff.

import { CodedError, messageOf } from "../../lib/index.ts";
import {
  type DesiredCertificate,
  isAcme,
} from "../../model/state/certificates/desired-certificates.ts";
import { getStoredHost } from "../../model/state/index.ts";
import { HostRecordWriter } from "./host-record-writer.ts";
import { obtainCertificate } from "./obtain.ts";
import { type IssuingDeps, orderAbandoned } from "./types.ts";

const maxJobs = 8;
const initialBackoffMs = 2_000;
const maxBackoffMs = 300_000;

type RunningJob = {
  readonly source: string;
  readonly writer: HostRecordWriter;
  readonly abort: AbortController;
  readonly done: Promise<void>;
};
type Backoff = {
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
export class IssuanceJobs {
  readonly #deps: IssuingDeps;
  readonly #onEnd: () => void;
  readonly #running = new Map<string, RunningJob>();
  readonly #backoffs = new Map<string, Backoff>();

  constructor(deps: IssuingDeps, onEnd: () => void) {
    this.#deps = deps;
    this.#onEnd = onEnd;
  }

  get hasRunningOrders(): boolean {
    return this.#running.values().some(({ source }) => isAcme(source));
  }

  /**
   * Does nothing if the host has a job or the limit is reached. `onEnd` prompts the caller to
   * retry.
   */
  start(desired: DesiredCertificate): void {
    const { host, source } = desired;
    if (this.#running.has(host) || this.#running.size >= maxJobs) return;
    const abort = new AbortController();
    const writer = new HostRecordWriter(this.#deps, host);
    const done = this.#run(desired, writer, abort.signal);
    this.#running.set(host, { source, writer, abort, done });
  }

  remainingBackoffMs({ host }: DesiredCertificate): number {
    const { state, clock } = this.#deps;
    const backoff = this.#backoffs.get(host);
    const applies = backoff?.version === getStoredHost(state.get(), host).version;
    return applies ? backoff.untilMs - clock.monotonic() : 0;
  }

  /**
   * Cancels the jobs and backoffs of hosts that are no longer desired or whose source has changed.
   */
  retain(desiredHosts: ReadonlyMap<string, DesiredCertificate>): void {
    for (const [host, { source, abort }] of this.#running) {
      if (desiredHosts.get(host)?.source !== source) abort.abort();
    }
    for (const [host, { source }] of this.#backoffs) {
      if (desiredHosts.get(host)?.source !== source) this.#backoffs.delete(host);
    }
  }

  /** Cancels the jobs whose order is gone from their record, as after `certificate renew`. */
  cancelAbandoned(): void {
    for (const [host, { writer, abort }] of this.#running) {
      const { order } = getStoredHost(this.#deps.state.get(), host).record;
      if (writer.isOutdated && order === undefined)
        abort.abort(new CodedError(orderAbandoned, `The order for ${host} was abandoned.`));
    }
  }

  async stop(): Promise<void> {
    this.retain(new Map());
    await Promise.all([...this.#running.values()].map(({ done }) => done));
  }

  async #run(
    desired: DesiredCertificate,
    writer: HostRecordWriter,
    signal: AbortSignal,
  ): Promise<void> {
    const { state, clock, logger } = this.#deps;
    const { host, source } = desired;
    const needsBackoff = await obtainCertificate({
      ...this.#deps,
      ...desired,
      writer,
      signal,
    }).then(
      () => {
        const { problem } = writer.record;
        return problem?.kind === "setup" || problem?.deadAddresses !== undefined;
      },
      (error: unknown) => {
        if (!signal.aborted)
          logger.warn(
            { host, error: messageOf(error) },
            "failed to obtain certificate; will retry",
          );
        return !signal.aborted;
      },
    );
    if (needsBackoff) {
      const before = this.#backoffs.get(host);
      const lengthMs = before ? Math.min(1.5 * before.lengthMs, maxBackoffMs) : initialBackoffMs;
      const { version } = getStoredHost(state.get(), host);
      this.#backoffs.set(host, {
        source,
        version,
        lengthMs,
        untilMs: clock.monotonic() + lengthMs,
      });
    } else this.#backoffs.delete(host);
    this.#running.delete(host);
    this.#onEnd();
  }
}
