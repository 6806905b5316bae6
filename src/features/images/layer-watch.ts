// Finds out when a registry serves an image's layers again, without the manifest requests of a pull.

import { type Abortable, type Clock, withTimeout } from "../../lib/index.ts";

const checkEveryMs = 60_000;
const checkTimeoutMs = 20_000;

/** An image in its registry. */
export type LayerSource = {
  /** Requests the manifests. */
  listBlobs(platform: string): Promise<readonly string[]>;
  servesBlob(digest: string): Promise<boolean>;
};

/**
 * - `missing`: a pull would fail again.
 * - `recovered`: what was missing is served now.
 * - `unknown`: nothing was missing, as with a full disk, or this daemon cannot ask the registry.
 */
export type LayerVerdict = "missing" | "recovered" | "unknown";

type Options = {
  readonly open: (options: Abortable) => Promise<LayerSource | undefined>;
  readonly platform: string;
  readonly clock: Clock;
};

/** Reads the manifests once, and then asks only for blobs. Any verdict but `missing` ends it. */
export class LayerWatch {
  readonly #options: Options;
  /** The blobs that the registry has not been seen to serve. */
  #pending: string[] | undefined;
  #wasMissing = false;
  #hasEnded = false;
  #nextCheckAtMs = 0;

  constructor(options: Options) {
    this.#options = options;
  }

  async check({ signal }: Abortable): Promise<LayerVerdict> {
    const { clock } = this.#options;
    if (this.#hasEnded) return "unknown";
    if (this.#wasMissing && clock.monotonic() < this.#nextCheckAtMs) return "missing";
    const verdict = await withTimeout(clock, { timeoutMs: checkTimeoutMs, signal }, (limit) =>
      this.#ask({ signal: limit }),
    ).catch(() => "unknown" as const);
    this.#nextCheckAtMs = clock.monotonic() + checkEveryMs;
    if (verdict === "missing") this.#wasMissing = true;
    else this.#hasEnded = true;
    return verdict;
  }

  async #ask(options: Abortable): Promise<LayerVerdict> {
    const source = await this.#options.open(options);
    if (source === undefined) return "unknown";
    this.#pending ??= [...(await source.listBlobs(this.#options.platform))];
    for (const digest of [...this.#pending]) {
      if (!(await source.servesBlob(digest))) return "missing";
      this.#pending.shift();
    }
    return this.#wasMissing ? "recovered" : "unknown";
  }
}
