// Decides when an image pull has stalled.

import type { Abortable, Clock } from "../../../../../lib/index.ts";
import type { PullLine } from "./pull-meter.ts";

/** A download with no progress for this long has stalled. */
export const pullStallMs = 90_000;
/** Some engines report nothing new while they unpack a layer, which a slow disk drags out. */
const unpackStallMs = 10 * 60_000;

/**
 * Counts only new steps and changed amounts as progress. The containerd store repeats the last line
 * of each layer several times a second, also while no byte arrives.
 */
export class PullWatchdog {
  readonly #clock: Clock;
  /** The last amount of each step of each layer. */
  readonly #amounts = new Map<string, number>();
  readonly #extracting = new Set<string>();
  #isDownloaded = false;
  #advancedAtMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#advancedAtMs = clock.monotonic();
  }

  read({ id = "", status, progressDetail }: PullLine, { isDownloaded = false } = {}): void {
    const step = `${id} ${status}`;
    const amount = progressDetail?.current ?? 0;
    if (this.#amounts.get(step) === amount) return;
    this.#amounts.set(step, amount);
    this.#advancedAtMs = this.#clock.monotonic();
    this.#isDownloaded = isDownloaded;
    if (status === "Extracting") this.#extracting.add(id);
    else this.#extracting.delete(id);
  }

  async untilStalled({ signal }: Abortable): Promise<void> {
    for (;;) {
      const isUnpacking = this.#isDownloaded || this.#extracting.size > 0;
      const limitMs = isUnpacking ? unpackStallMs : pullStallMs;
      const leftMs = this.#advancedAtMs + limitMs - this.#clock.monotonic();
      if (leftMs <= 0) return;
      // The shorter limit applies again as soon as the unpacking ends.
      await this.#clock.sleep(Math.min(leftMs, pullStallMs), { signal });
    }
  }
}
