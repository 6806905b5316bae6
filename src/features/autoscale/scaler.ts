import { durationLiteral } from "../../lib/units.ts";
import { enoughFor, type Load, needOf, type Policy, replicasFor } from "./need.ts";
import { loadText, secondsText } from "./texts.ts";

/** One look at a service. Its texts are sentences. */
export type Reading = {
  /** Monotonic. */
  readonly atMs: number;
  readonly replicas: number;
  /** The mean since the look before. */
  readonly load: Load;
  /** Whether anybody has come since then, or is still there. */
  readonly isUsed: boolean;
  /** Why the load may be more than that. */
  readonly missing?: string | undefined;
  readonly whyNotFewer?: string | undefined;
  readonly whyAwake?: string | undefined;
};

/** How many replicas there should be, which may be those that there are, and why. */
export type Verdict = { readonly replicas: number; readonly reason: string };

type Stretch = { readonly fromMs: number; readonly toMs: number; readonly load: Load };

/** A load that keeps its replicas for a cooldown from then on. */
type Peak = { readonly atMs: number; readonly load: Load };

/** So many times what the replicas should take, for this share of a window, is not left to a mean. */
const surge = { times: 2, ofWindow: 1 / 3 };

/**
 * Decides for one service that is awake. It takes its own beginning for a step in both directions:
 * so a new leader takes back nothing of the one before, without comparing their clocks.
 */
export class Scaler {
  readonly #policy: Policy;
  #last: Reading;
  /** Those that reach into the last window. */
  #stretches: readonly Stretch[] = [];
  /** Those within the last cooldown that no later one has matched: the busiest first. */
  #peaks: readonly Peak[] = [];
  /** A mean takes a window to rise: the tolerance must not end that short of the target. */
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

    const seen = `Over ${durationLiteral(policy.windowMs)}: ${loadText(policy, mean)}.`;
    const stay = (why?: string) => ({ replicas, reason: why ? `${seen} ${why}` : seen });
    const isRising = atMs < this.#risesUntilMs;
    const wanted = isRising ? enoughFor(policy, mean) : replicasFor(policy, mean, replicas);
    const lasting = this.#lastingLoad(reading);
    const isSurge = isRising || needOf(policy, lasting) >= surge.times * replicas;
    const mayGrow = atMs >= this.#growsFromMs;
    if (isSurge && mayGrow && enoughFor(policy, lasting) > Math.max(wanted, replicas)) {
      const time = secondsText(policy.windowMs * surge.ofWindow);
      const reason = `For about ${time} at least ${loadText(policy, lasting)}.`;
      return { replicas: enoughFor(policy, lasting), reason };
    }
    if (wanted > replicas) {
      if (mayGrow) return { replicas: wanted, reason: seen };
      return stay(`It may grow in ${secondsText(this.#growsFromMs - atMs)}.`);
    }
    const hindrance = reading.missing ?? reading.whyNotFewer;
    if (hindrance !== undefined) return stay(`${hindrance} Meanwhile it does not shrink.`);

    const isIdle = policy.min === 0 && wanted === 1 && !reading.isUsed;
    if (isIdle && reading.whyAwake === undefined && atMs >= this.#sleepsFromMs) {
      return { replicas: 0, reason: `Nobody has used it for ${durationLiteral(policy.idleMs)}.` };
    }
    const cooldown = durationLiteral(policy.cooldownMs);
    const enough = enoughFor(policy, peak);
    if (enough < replicas && atMs >= this.#shrinksFromMs) {
      return { replicas: enough, reason: `For ${cooldown} at most ${loadText(policy, peak)}.` };
    }
    if (wanted < replicas) return stay(`It shrinks when that has lasted for ${cooldown}.`);
    if (!isIdle) return stay();
    return stay(
      reading.whyAwake ?? `It falls asleep in ${secondsText(this.#sleepsFromMs - atMs)}.`,
    );
  }

  /** The load of the last window, and that of the busiest one within the cooldown. */
  #measure({ atMs, load }: Reading): { readonly mean: Load; readonly peak: Load } {
    const policy = this.#policy;
    const fromMs = atMs - policy.windowMs;
    const newest = { fromMs: this.#last.atMs, toMs: atMs, load };
    this.#stretches = [...this.#stretches.filter(({ toMs }) => toMs > fromMs), newest];
    const mean = meanSince(fromMs, this.#stretches);
    this.#peaks = this.#peaks.filter((peak) => peak.atMs >= atMs - policy.cooldownMs);
    this.#notePeak({ atMs: fromMs, load: mean });
    // A mean lags behind a fall. What is still there of it is needed now, and not a window ago.
    this.#notePeak({ atMs, load: needOf(policy, load) < needOf(policy, mean) ? load : mean });
    return { mean, peak: this.#peaks[0]?.load ?? mean };
  }

  #notePeak(next: Peak): void {
    const need = ({ load }: Peak) => needOf(this.#policy, load);
    const others = this.#peaks.filter((peak) => peak.atMs > next.atMs || need(peak) > need(next));
    this.#peaks = [...others, next].sort((a, b) => need(b) - need(a));
  }

  /** The least load of the last part of a window. */
  #lastingLoad({ atMs, load }: Reading): Load {
    const policy = this.#policy;
    return this.#stretches
      .filter(({ toMs }) => toMs > atMs - policy.windowMs * surge.ofWindow)
      .map((stretch) => stretch.load)
      .reduce((least, each) => (needOf(policy, each) < needOf(policy, least) ? each : least), load);
  }

  /** A step counts from when it is seen: whether a proposal was taken is not always known. */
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
