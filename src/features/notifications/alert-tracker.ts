// Decides when an alert has lasted long enough to be sent, and when it has ended.

import { findPrimaryFault, protectedVolumeViews } from "../../api/views/protected-volumes.ts";
import { shouldRun } from "../../api/views/rollout/replica-failures.ts";
import type { NodeId, ServiceKey } from "../../lib/index.ts";
import { runsPerNode } from "../../model/spec/index.ts";
import type { PublicAlert } from "../../model/state/automation/receiver.ts";
import { isServing, memberStatus } from "../../model/state/index.ts";
import { groupOfVolume } from "../../model/state/replication/groups.ts";
import { type AlertEvaluation, AlertEvaluator, type AlertInputs } from "../alerts/index.ts";
import type { AlertChanges } from "./outbox.ts";
import { taskFailureReasons, toPublicAlert } from "./public-alert.ts";

/** Longer than the restart of a daemon. */
const fireAfterMs = 10_000;
/** An alert that returns within this time is still the same one. */
const resolveAfterMs = 30_000;
/** A new evaluator takes up to 30 s to raise an alert that has a delay. */
const warmUpMs = 40_000;
/** A working leader proves that there is a quorum. This is for other survivors to hand over. */
const quorumStableMs = 10_000;

/** These may come from the report of a standby. */
const standbyReasons = new Set(["pool_full", "pool_error", "data_diverged"]);

type Cluster = Pick<AlertInputs, "self" | "state" | "observations" | "log" | "nowMs">;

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
  update(cluster: Cluster, open: readonly PublicAlert[], monotonicMs: number): AlertChanges {
    this.#startMs ??= monotonicMs;
    const ageMs = monotonicMs - this.#startMs;
    const evaluation = this.#evaluate(cluster, ageMs);
    const active = new Map<string, PublicAlert>();
    for (const alert of evaluation.alerts.map(toPublicAlert)) active.getOrInsert(alert.id, alert);
    const track = (alert: PublicAlert) =>
      this.#tracked.getOrInsert(alert.id, { alert, firstSeenMs: monotonicMs });
    const firing = [...active.values()].filter(
      (alert) => monotonicMs - track(alert).firstSeenMs >= fireAfterMs,
    );
    for (const alert of open) track(alert);
    const ended = new Map<string, number>();
    for (const [id, tracked] of this.#tracked) {
      const isClear = !active.has(id) && isObserved(tracked.alert, cluster, evaluation);
      tracked.clearSinceMs = isClear ? (tracked.clearSinceMs ?? monotonicMs) : undefined;
      const clearMs = monotonicMs - (tracked.clearSinceMs ?? monotonicMs);
      if (!hasEnded(tracked.alert, { clearMs, ageMs })) continue;
      ended.set(id, Math.round(cluster.nowMs - clearMs));
      this.#tracked.delete(id);
    }
    return { firing, ended };
  }

  /** Uses nothing that only this node knows, so that every leader finds the same alerts. */
  #evaluate(cluster: Cluster, ageMs: number): AlertEvaluation {
    const inputs: AlertInputs = {
      ...cluster,
      audience: "external",
      startedAtMs: cluster.nowMs - ageMs,
      leaderlessSinceMs: undefined,
      warnings: cluster.observations.reports.get(cluster.self)?.warnings ?? [],
      queuedChanges: [],
      findPastFailure: () => undefined,
    };
    return this.#evaluator.evaluate(inputs, { isPeriodic: true });
  }
}

function hasEnded({ reason }: PublicAlert, times: { clearMs: number; ageMs: number }): boolean {
  if (reason === "no_quorum") return times.clearMs >= quorumStableMs;
  return times.clearMs >= resolveAfterMs && times.ageMs >= warmUpMs;
}

/** Whether the reports that would show the problem are present. Without them, no alert is raised. */
function isObserved(
  { object, reason }: PublicAlert,
  cluster: Cluster,
  { taskObservations, unplaced }: AlertEvaluation,
): boolean {
  const { state, observations } = cluster;
  const isReporting = (id: NodeId) =>
    !state.nodes.has(id) ||
    (memberStatus(observations, id) === "alive" && observations.reports.has(id));
  const name = object.slice(object.indexOf("/") + 1);
  if (object.startsWith("node/"))
    return state.nodes.values().every((node) => node.name !== name || isReporting(node.id));
  if (object.startsWith("volume/")) {
    const group = groupOfVolume(state, name);
    if (group === undefined) return true;
    if (findPrimaryFault(cluster, group)) return false;
    if (reason === "volume_degraded" && lacksCopies(cluster, name)) return false;
    return [group.primary, ...(standbyReasons.has(reason) ? group.standbys : [])].every(
      isReporting,
    );
  }
  if (!taskFailureReasons.has(reason) && reason !== "task_paused") return true;
  const key = name as ServiceKey;
  const spec = state.services.get(key)?.spec;
  if (spec === undefined) return true;
  const tasks = (taskObservations.get(key) ?? []).filter(({ task }) => shouldRun(task));
  if (tasks.length === 0) return !unplaced.get(key);
  // A lost node's task of a global service is never replaced, so the other tasks decide.
  const reachable = tasks.filter(({ isReachable }) => isReachable);
  return (runsPerNode(spec.mode) && reachable.length > 0 ? reachable : tasks).every(
    ({ isReachable, status }) =>
      isReachable && status && (status.phase === "completed" || isServing(status)),
  );
}

/** No alert is raised while a new standby gets its first copy, but the volume is still at risk. */
function lacksCopies(cluster: Cluster, volume: string): boolean {
  return protectedVolumeViews(cluster).some(
    ({ name, copiesInSync, desiredCopies }) => name === volume && copiesInSync < desiredCopies,
  );
}
