// Decides when an alert has lasted long enough to be sent, and when it has ended.

import type { PublicAlert } from "../../model/state/automation/receiver.ts";
import { AlertEvaluator, type SharedInputs, toLeaderInputs } from "../alerts/index.ts";
import type { AlertChanges } from "./outbox.ts";
import { toPublicAlert, withWayBack } from "./public-alert.ts";

/** Longer than the restart of a daemon. */
const fireAfterMs = 10_000;
/** An alert that returns within this time is still the same one. */
const resolveAfterMs = 30_000;
/** A new evaluator takes up to 30 s to raise an alert that has a delay. */
const warmUpMs = 40_000;
/** A working leader proves that there is a quorum. This is for other survivors to hand over. */
const quorumStableMs = 10_000;

/** Times are monotonic. */
type Tracked = {
  readonly alert: PublicAlert;
  readonly firstSeenMs: number;
  clearSinceMs?: number | undefined;
};

/** Lasts for one term of leadership. Losing its memory only delays notifications. */
export class AlertTracker {
  readonly #evaluator = new AlertEvaluator();
  readonly #tracked = new Map<string, Tracked>();
  #startMs: number | undefined;

  get isIdle(): boolean {
    return this.#tracked.size === 0;
  }

  /** @param open the alerts that are firing in some outbox, perhaps since an earlier term */
  update(cluster: SharedInputs, open: readonly PublicAlert[], monotonicMs: number): AlertChanges {
    this.#startMs ??= monotonicMs;
    const ageMs = monotonicMs - this.#startMs;
    const evaluation = this.#evaluator.evaluate(toLeaderInputs(cluster, ageMs), {
      isPeriodic: true,
    });
    const active = new Map<string, PublicAlert>();
    for (const alert of evaluation.alerts.map(toPublicAlert))
      active.getOrInsert(alert.id, withWayBack(cluster.state, alert));
    const track = (alert: PublicAlert) =>
      this.#tracked.getOrInsert(alert.id, { alert, firstSeenMs: monotonicMs });
    const firing = [...active.values()].filter(
      (alert) => monotonicMs - track(alert).firstSeenMs >= fireAfterMs,
    );
    for (const alert of open) track(alert);
    const ended = new Map<string, number>();
    for (const [id, tracked] of this.#tracked) {
      const { severity, sinceMs } = tracked.alert;
      // Advice has no end.
      if (severity === "info") continue;
      // An alert in the outbox may have no record in the state.
      const record = { ...tracked.alert, severity, recordedAtMs: sinceMs };
      const isClear = !active.has(id) && evaluation.hasRecovered(record);
      tracked.clearSinceMs = isClear ? (tracked.clearSinceMs ?? monotonicMs) : undefined;
      const clearMs = monotonicMs - (tracked.clearSinceMs ?? monotonicMs);
      if (!hasEnded(tracked.alert, { clearMs, ageMs })) continue;
      ended.set(id, Math.round(cluster.nowMs - clearMs));
      this.#tracked.delete(id);
    }
    return { firing, ended };
  }
}

function hasEnded({ reason }: PublicAlert, times: { clearMs: number; ageMs: number }): boolean {
  if (reason === "no_quorum") return times.clearMs >= quorumStableMs;
  return times.clearMs >= resolveAfterMs && times.ageMs >= warmUpMs;
}
