// The autoscaling algorithm for one service: a moving average with surge detection and a cooldown.

import { durationLiteral } from "../../lib/units.ts";
import { formatScalingLoad, formatWholeSeconds } from "./format.ts";
import {
  fractionalReplicas,
  type Load,
  requiredReplicas,
  type ScalingPolicy,
  steadyStateReplicas,
} from "./policy.ts";

/** One load sample of a service. The string fields hold complete sentences. */
export type LoadSample = {
  /** Monotonic. */
  readonly atMs: number;
  readonly replicas: number;
  /** Average since the previous sample. */
  readonly load: Load;
  /** Whether a client has connected since then, or is still connected. */
  readonly isUsed: boolean;
  /** Set if metrics are missing, so that the real load may be higher. */
  readonly missing?: string | undefined;
  readonly scaleDownBlocker?: string | undefined;
  readonly sleepBlocker?: string | undefined;
};

/** The desired replica count, which may equal the current one, and the reason for it. */
export type ReplicaRecommendation = { readonly replicas: number; readonly reason: string };

type Interval = { readonly fromMs: number; readonly toMs: number; readonly load: Load };

/** A load whose replicas are retained for one cooldown after `atMs`. */
type Peak = { readonly atMs: number; readonly load: Load };

/**
 * A load of this multiple of the target, for this fraction of a window, bypasses the moving
 * average.
 */
const surge = { factor: 2, windowFraction: 1 / 3 };

/**
 * Makes the scaling decisions for one awake service. It starts as if it had just scaled in both
 * directions, so a new leader does not undo its predecessor's decision and need not compare clocks.
 */
export class Scaler {
  readonly #policy: ScalingPolicy;
  #last: LoadSample;
  /** The sample intervals that overlap the last window. */
  #intervals: readonly Interval[] = [];
  /** The peaks within the last cooldown that no later peak has reached, highest first. */
  #peaks: readonly Peak[] = [];
  /**
   * The average takes a window to rise. Until then the tolerance is off, or scaling would stop
   * short.
   */
  #risesUntilMs = Number.NEGATIVE_INFINITY;
  #scaleUpAfterMs: number;
  #scaleDownAfterMs: number;
  #sleepAfterMs: number;

  constructor(policy: ScalingPolicy, first: LoadSample) {
    this.#policy = policy;
    this.#last = first;
    this.#scaleUpAfterMs = first.atMs + policy.windowMs;
    this.#scaleDownAfterMs = first.atMs + policy.cooldownMs;
    this.#sleepAfterMs = first.atMs + policy.idleMs;
  }

  decide(sample: LoadSample): ReplicaRecommendation {
    const policy = this.#policy;
    const { atMs, replicas } = sample;
    const { mean, peak } = this.#measure(sample);
    this.#updateDelays(sample);
    this.#last = sample;

    const summary = `Average over ${durationLiteral(policy.windowMs)}: ${formatScalingLoad(policy, mean)}.`;
    const hold = (detail?: string) => ({
      replicas,
      reason: detail ? `${summary} ${detail}` : summary,
    });
    const isRising = atMs < this.#risesUntilMs;
    // Memory keeps its tolerance: each new replica adds its own, so the rise would never end.
    const requiredByRise = (load: Load) =>
      isRising ? requiredReplicas(policy, { ...load, memoryBytes: 0 }) : 0;
    const desired = Math.max(steadyStateReplicas(policy, mean, replicas), requiredByRise(mean));
    const sustained = this.#sustainedLoad(sample);
    const isSurge = fractionalReplicas(policy, sustained) >= surge.factor * replicas;
    const urgent = isSurge ? requiredReplicas(policy, sustained) : requiredByRise(sustained);
    const canScaleUp = atMs >= this.#scaleUpAfterMs;
    if (canScaleUp && urgent > Math.max(desired, replicas)) {
      const time = formatWholeSeconds(policy.windowMs * surge.windowFraction);
      const reason = `For about ${time}: at least ${formatScalingLoad(policy, sustained)}.`;
      return { replicas: urgent, reason };
    }
    if (desired > replicas) {
      if (canScaleUp) return { replicas: desired, reason: summary };
      return hold(`Can scale up in ${formatWholeSeconds(this.#scaleUpAfterMs - atMs)}.`);
    }
    const blocker = sample.missing ?? sample.scaleDownBlocker;
    if (blocker !== undefined) return hold(`${blocker} Scale-down is paused.`);

    const isIdle = policy.min === 0 && desired === 1 && !sample.isUsed;
    if (isIdle && sample.sleepBlocker === undefined && atMs >= this.#sleepAfterMs) {
      return { replicas: 0, reason: `Idle for ${durationLiteral(policy.idleMs)}.` };
    }
    const cooldown = durationLiteral(policy.cooldownMs);
    const required = requiredReplicas(policy, peak);
    if (required < replicas && atMs >= this.#scaleDownAfterMs) {
      return {
        replicas: required,
        reason: `For ${cooldown}: at most ${formatScalingLoad(policy, peak)}.`,
      };
    }
    if (desired < replicas)
      return hold(`Scales down once the load has stayed this low for ${cooldown}.`);
    if (!isIdle) return hold();
    return hold(
      sample.sleepBlocker ?? `Scales to zero in ${formatWholeSeconds(this.#sleepAfterMs - atMs)}.`,
    );
  }

  /** Returns the average load of the last window, and of the busiest window within the cooldown. */
  #measure({ atMs, load }: LoadSample): { readonly mean: Load; readonly peak: Load } {
    const policy = this.#policy;
    const fromMs = atMs - policy.windowMs;
    const newest = { fromMs: this.#last.atMs, toMs: atMs, load };
    this.#intervals = [...this.#intervals.filter(({ toMs }) => toMs > fromMs), newest];
    const mean = meanSince(fromMs, this.#intervals);
    this.#peaks = this.#peaks.filter((peak) => peak.atMs >= atMs - policy.cooldownMs);
    this.#recordPeak({ atMs: fromMs, load: mean });
    // The average lags behind a drop. The load that remains is dated now, not one window ago.
    this.#recordPeak({
      atMs,
      load: fractionalReplicas(policy, load) < fractionalReplicas(policy, mean) ? load : mean,
    });
    return { mean, peak: this.#peaks[0]?.load ?? mean };
  }

  #recordPeak(next: Peak): void {
    const need = ({ load }: Peak) => fractionalReplicas(this.#policy, load);
    const others = this.#peaks.filter((peak) => peak.atMs > next.atMs || need(peak) > need(next));
    this.#peaks = [...others, next].sort((a, b) => need(b) - need(a));
  }

  /** Returns the minimum load over the surge fraction of the last window. */
  #sustainedLoad({ atMs, load }: LoadSample): Load {
    const policy = this.#policy;
    return this.#intervals
      .filter(({ toMs }) => toMs > atMs - policy.windowMs * surge.windowFraction)
      .map((interval) => interval.load)
      .reduce(
        (least, each) =>
          fractionalReplicas(policy, each) < fractionalReplicas(policy, least) ? each : least,
        load,
      );
  }

  /**
   * Delays run from when a change is observed, because the outcome of a proposal is not always
   * known.
   */
  #updateDelays({ atMs, replicas, isUsed, missing }: LoadSample): void {
    const { windowMs, cooldownMs, idleMs } = this.#policy;
    const hasGrown = replicas > this.#last.replicas;
    const mayNeedAll = hasGrown || missing !== undefined;
    if (hasGrown) this.#risesUntilMs = atMs + windowMs;
    if (replicas < this.#last.replicas) this.#scaleUpAfterMs = atMs + windowMs;
    if (mayNeedAll) this.#scaleDownAfterMs = atMs + cooldownMs;
    if (mayNeedAll || isUsed) this.#sleepAfterMs = atMs + idleMs;
  }
}

function meanSince(sinceMs: number, intervals: readonly Interval[]): Load {
  const sum = (select: (load: Load) => number) =>
    intervals.reduce(
      (all, { fromMs, toMs, load }) => all + select(load) * (toMs - Math.max(fromMs, sinceMs)),
      0,
    );
  const ms = sum(() => 1) || 1;
  return {
    concurrency: sum((load) => load.concurrency) / ms,
    cpuMillis: sum((load) => load.cpuMillis) / ms,
    memoryBytes: sum((load) => load.memoryBytes ?? 0) / ms,
  };
}
