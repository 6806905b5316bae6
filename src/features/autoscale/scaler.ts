// The autoscaling algorithm for one service: a moving average with surge detection and a cooldown.

import { durationLiteral } from "../../lib/units.ts";
import { enoughFor, type Load, needOf, type Policy, replicasFor } from "./need.ts";
import { loadText, secondsText } from "./texts.ts";

/** One load sample of a service. The string fields hold complete sentences. */
export type Reading = {
  /** Monotonic. */
  readonly atMs: number;
  readonly replicas: number;
  /** Average since the previous sample. */
  readonly load: Load;
  /** Whether a client has connected since then, or is still connected. */
  readonly isUsed: boolean;
  /** Set if metrics are missing, so that the real load may be higher. */
  readonly missing?: string | undefined;
  readonly whyNotFewer?: string | undefined;
  readonly whyAwake?: string | undefined;
};

/** The desired replica count, which may equal the current one, and the reason for it. */
export type Verdict = { readonly replicas: number; readonly reason: string };

type Stretch = { readonly fromMs: number; readonly toMs: number; readonly load: Load };

/** A load whose replicas are retained for one cooldown after `atMs`. */
type Peak = { readonly atMs: number; readonly load: Load };

/**
 * A load of this multiple of the target, for this fraction of a window, bypasses the moving
 * average.
 */
const surge = { times: 2, windowFraction: 1 / 3 };

/**
 * Makes the scaling decisions for one awake service. It starts as if it had just scaled in both
 * directions, so a new leader does not undo its predecessor's decision and need not compare clocks.
 */
export class Scaler {
  readonly #policy: Policy;
  #last: Reading;
  /** The sample intervals that overlap the last window. */
  #stretches: readonly Stretch[] = [];
  /** The peaks within the last cooldown that no later peak has reached, highest first. */
  #peaks: readonly Peak[] = [];
  /**
   * The average takes a window to rise. Until then the tolerance is off, or scaling would stop
   * short.
   */
  #risesUntilMs = Number.NEGATIVE_INFINITY;
  #growsFromMs: number;
  #shrinksFromMs: number;
  #sleepsFromMs: number;

  constructor(policy: Policy, first: Reading) {
    this.#policy = policy;
    this.#last = first;
    this.#growsFromMs = first.atMs + policy.windowMs;
    this.#shrinksFromMs = first.atMs + policy.cooldownMs;
    this.#sleepsFromMs = first.atMs + policy.idleMs;
  }

  judge(reading: Reading): Verdict {
    const policy = this.#policy;
    const { atMs, replicas } = reading;
    const { mean, peak } = this.#measure(reading);
    this.#putOff(reading);
    this.#last = reading;

    const seen = `Average over ${durationLiteral(policy.windowMs)}: ${loadText(policy, mean)}.`;
    const stay = (why?: string) => ({ replicas, reason: why ? `${seen} ${why}` : seen });
    const isRising = atMs < this.#risesUntilMs;
    const wanted = isRising ? enoughFor(policy, mean) : replicasFor(policy, mean, replicas);
    const lasting = this.#lastingLoad(reading);
    const isSurge = isRising || needOf(policy, lasting) >= surge.times * replicas;
    const mayGrow = atMs >= this.#growsFromMs;
    if (isSurge && mayGrow && enoughFor(policy, lasting) > Math.max(wanted, replicas)) {
      const time = secondsText(policy.windowMs * surge.windowFraction);
      const reason = `For about ${time}: at least ${loadText(policy, lasting)}.`;
      return { replicas: enoughFor(policy, lasting), reason };
    }
    if (wanted > replicas) {
      if (mayGrow) return { replicas: wanted, reason: seen };
      return stay(`Can scale up in ${secondsText(this.#growsFromMs - atMs)}.`);
    }
    const hindrance = reading.missing ?? reading.whyNotFewer;
    if (hindrance !== undefined) return stay(`${hindrance} Scale-down is paused.`);

    const isIdle = policy.min === 0 && wanted === 1 && !reading.isUsed;
    if (isIdle && reading.whyAwake === undefined && atMs >= this.#sleepsFromMs) {
      return { replicas: 0, reason: `Idle for ${durationLiteral(policy.idleMs)}.` };
    }
    const cooldown = durationLiteral(policy.cooldownMs);
    const enough = enoughFor(policy, peak);
    if (enough < replicas && atMs >= this.#shrinksFromMs) {
      return { replicas: enough, reason: `For ${cooldown}: at most ${loadText(policy, peak)}.` };
    }
    if (wanted < replicas)
      return stay(`Scales down once the load has stayed this low for ${cooldown}.`);
    if (!isIdle) return stay();
    return stay(reading.whyAwake ?? `Scales to zero in ${secondsText(this.#sleepsFromMs - atMs)}.`);
  }

  /** Returns the average load of the last window, and of the busiest window within the cooldown. */
  #measure({ atMs, load }: Reading): { readonly mean: Load; readonly peak: Load } {
    const policy = this.#policy;
    const fromMs = atMs - policy.windowMs;
    const newest = { fromMs: this.#last.atMs, toMs: atMs, load };
    this.#stretches = [...this.#stretches.filter(({ toMs }) => toMs > fromMs), newest];
    const mean = meanSince(fromMs, this.#stretches);
    this.#peaks = this.#peaks.filter((peak) => peak.atMs >= atMs - policy.cooldownMs);
    this.#notePeak({ atMs: fromMs, load: mean });
    // The average lags behind a drop. The load that remains is dated now, not one window ago.
    this.#notePeak({ atMs, load: needOf(policy, load) < needOf(policy, mean) ? load : mean });
    return { mean, peak: this.#peaks[0]?.load ?? mean };
  }

  #notePeak(next: Peak): void {
    const need = ({ load }: Peak) => needOf(this.#policy, load);
    const others = this.#peaks.filter((peak) => peak.atMs > next.atMs || need(peak) > need(next));
    this.#peaks = [...others, next].sort((a, b) => need(b) - need(a));
  }

  /** Returns the minimum load over the surge fraction of the last window. */
  #lastingLoad({ atMs, load }: Reading): Load {
    const policy = this.#policy;
    return this.#stretches
      .filter(({ toMs }) => toMs > atMs - policy.windowMs * surge.windowFraction)
      .map((stretch) => stretch.load)
      .reduce((least, each) => (needOf(policy, each) < needOf(policy, least) ? each : least), load);
  }

  /**
   * Delays run from when a change is observed, because the outcome of a proposal is not always
   * known.
   */
  #putOff({ atMs, replicas, isUsed, missing }: Reading): void {
    const { windowMs, cooldownMs, idleMs } = this.#policy;
    const hasGrown = replicas > this.#last.replicas;
    const mayNeedAll = hasGrown || missing !== undefined;
    if (hasGrown) this.#risesUntilMs = atMs + windowMs;
    if (replicas < this.#last.replicas) this.#growsFromMs = atMs + windowMs;
    if (mayNeedAll) this.#shrinksFromMs = atMs + cooldownMs;
    if (mayNeedAll || isUsed) this.#sleepsFromMs = atMs + idleMs;
  }
}

function meanSince(sinceMs: number, stretches: readonly Stretch[]): Load {
  const sum = (of: (load: Load) => number) =>
    stretches.reduce(
      (all, { fromMs, toMs, load }) => all + of(load) * (toMs - Math.max(fromMs, sinceMs)),
      0,
    );
  const ms = sum(() => 1) || 1;
  return {
    concurrency: sum((load) => load.concurrency) / ms,
    cpuMillis: sum((load) => load.cpuMillis) / ms,
  };
}
