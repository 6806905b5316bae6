// Finds out when a registry serves an image's layers again, without the manifest requests of a pull.

import type { Abortable, Clock } from "../../lib/index.ts";

const minCheckIntervalMs = 60_000;
const maxCheckIntervalMs = 15 * 60_000;
/** A check that downloads much before it fails is repeated less often, to spare the network. */
const pauseToCheckRatio = 3;
/** A check ends when the registry has sent nothing for this long. */
const stallMs = 20_000;

/** An image in its registry. */
export type LayerSource = {
  /** Requests the manifests. */
  listBlobs(platform: string): Promise<readonly string[]>;
  /** Downloads a blob and discards it. False if it did not arrive whole. */
  servesBlob(digest: string, onProgress: () => void): Promise<boolean>;
};

/**
 * - `missing`: a blob is refused, or its download stalls or breaks off. A pull would fail again.
 * - `recovered`: what was missing is served now.
 * - `served`: nothing is missing, so the pull has failed for another reason, such as a full disk.
 * - `unknown`: this daemon cannot ask the registry, as when only the engine has proxy settings.
 */
export type LayerVerdict = "missing" | "recovered" | "served" | "unknown";

type Options = {
  readonly open: (options: Abortable) => Promise<LayerSource | undefined>;
  readonly platform: string;
  readonly clock: Clock;
};

/** Reads the manifests once, and then asks only for the blobs that it has not yet received. */
export class LayerWatch {
  readonly #options: Options;
  /** The blobs that the registry has not been seen to serve. Unset until they are listed. */
  #pending: string[] | undefined;
  #lastVerdict: LayerVerdict | undefined;
  #nextCheckAtMs = 0;

  constructor(options: Options) {
    this.#options = options;
  }

  /** Asks the registry again only while a blob is missing. */
  async check({ signal }: Abortable): Promise<LayerVerdict> {
    const { clock } = this.#options;
    const last = this.#lastVerdict;
    if (last === "unknown") return "unknown";
    if (last === "recovered" || last === "served") return "served";
    if (last === "missing" && clock.monotonic() < this.#nextCheckAtMs) return "missing";

    const startedAtMs = clock.monotonic();
    const verdict = await this.#ask({ signal });
    // A cancelled check says nothing about the registry.
    signal.throwIfAborted();
    const endedAtMs = clock.monotonic();
    const pauseMs = Math.max(minCheckIntervalMs, (endedAtMs - startedAtMs) * pauseToCheckRatio);
    this.#nextCheckAtMs = endedAtMs + Math.min(pauseMs, maxCheckIntervalMs);
    this.#lastVerdict = verdict;
    return verdict;
  }

  async #ask({ signal }: Abortable): Promise<LayerVerdict> {
    const { clock, open, platform } = this.#options;
    using stall = watchForStall(clock, signal);
    try {
      const source = await open({ signal: stall.signal });
      if (source === undefined) return "unknown";
      this.#pending ??= [...(await source.listBlobs(platform))];
      for (const digest of [...this.#pending]) {
        stall.noteProgress();
        if (!(await source.servesBlob(digest, stall.noteProgress))) return "missing";
        this.#pending.shift();
      }
      return this.#lastVerdict === "missing" ? "recovered" : "served";
    } catch {
      return this.#pending === undefined ? "unknown" : "missing";
    }
  }
}

/** Its signal aborts with `signal`, or when `noteProgress` has not been called for `stallMs`. */
function watchForStall(clock: Clock, signal: AbortSignal) {
  const ended = new AbortController();
  const combined = AbortSignal.any([signal, ended.signal]);
  let progressAtMs = clock.monotonic();
  const untilStalled = async () => {
    while (clock.monotonic() < progressAtMs + stallMs)
      await clock.sleep(progressAtMs + stallMs - clock.monotonic(), { signal: combined });
  };
  const end = () => ended.abort();
  untilStalled().then(end, end);
  return {
    signal: combined,
    noteProgress: () => {
      progressAtMs = clock.monotonic();
    },
    [Symbol.dispose]: end,
  };
}
