// Turns measured delays into a slowdown, Skein's form of Lifeguard's local health multiplier.

/** The largest factor by which intervals and timeouts are stretched. */
export const maxSlowdown = 8;

/** Two long delays count as an overload if they are among this many consecutive ones. */
const maxSamples = 10;
/** A slowdown outlasts its cause by this time, because doing less work shortens the delays too. */
export const slowdownHoldMs = 30_000;

type Sample = { readonly atMs: number; readonly slowdown: number };

/**
 * The recent delays of this node's timers, or of one member's acks. They yield a slowdown: the
 * factor by which to stretch intervals and timeouts, which is 1 without overload.
 */
export class DelayHistory {
  readonly #toleratedMs: number;
  #samples: readonly Sample[] = [];
  /** The slowdowns that the samples have shown, for as long as they hold. */
  #findings: readonly Sample[] = [];

  /** Each multiple of `toleratedMs` in a delay adds one to the slowdown. */
  constructor(toleratedMs: number) {
    this.#toleratedMs = toleratedMs;
  }

  /**
   * A long delay counts only as far as an earlier one confirms it. A single pause or network outage
   * is over once it has been measured, and must not delay the detection of a later failure.
   */
  record(delayMs: number, nowMs: number): void {
    const multiples = Math.floor(Math.max(0, delayMs) / this.#toleratedMs);
    const sample = { atMs: nowMs, slowdown: Math.min(maxSlowdown, 1 + multiples) };
    const confirmed = Math.min(sample.slowdown, largestSlowdown(this.#samples, nowMs));
    this.#samples = [...this.#samples, sample].slice(-maxSamples);
    const larger = this.#findings.filter(({ slowdown }) => slowdown > confirmed);
    this.#findings = [...larger, { atMs: nowMs, slowdown: confirmed }];
  }

  clear(): void {
    this.#samples = [];
    this.#findings = [];
  }

  slowdown(nowMs: number): number {
    return largestSlowdown(this.#findings, nowMs);
  }
}

function largestSlowdown(samples: readonly Sample[], nowMs: number): number {
  const recent = samples.filter(({ atMs }) => nowMs - atMs <= slowdownHoldMs);
  return Math.max(1, ...recent.map(({ slowdown }) => slowdown));
}
