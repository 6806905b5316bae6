import { elapsedMs } from "../../lib/clock.ts";
import { isJobMode } from "../../model/spec/index.ts";
import { findLive } from "../../model/state/automation/source-fingerprints.ts";
import { formatResource, type Inventory } from "../../model/state/automation/source-inventory.ts";
import {
  areRevisionsEquivalent,
  type Service,
  serviceKeyOf,
  tasksOf,
} from "../../model/state/index.ts";
import { type ClusterFacts, serviceView } from "./service-views.ts";

type SourceRollout = {
  readonly state: "complete" | "progressing" | "failed";
  /** The `Progressing` conditions of the other services. Their messages are constants. */
  readonly incomplete: { resource: string; status: string; reason: string; message: string }[];
};

/** Sums up the rollouts of the services that a source has deployed. */
export function sourceRolloutView(
  facts: ClusterFacts,
  namespace: string,
  inventory: Inventory | undefined,
): SourceRollout {
  const incomplete = (inventory?.resources ?? []).flatMap((entry) => {
    const service = findLive(facts.state, namespace, entry)?.service;
    if (service === undefined || entry.isRemoved) return [];
    const { conditions } = serviceView(facts, serviceKeyOf(service.spec), service);
    return conditions
      .filter(({ type, reason }) => type === "Progressing" && reason !== "Complete")
      .map(({ type: _type, ...condition }) => ({ resource: formatResource(entry), ...condition }));
  });
  if (incomplete.some(({ status }) => status === "False")) return { state: "failed", incomplete };
  const isMoving = incomplete.some(({ reason }) => reason !== "Paused");
  return { state: isMoving ? "progressing" : "complete", incomplete };
}

/** Unlike the condition `Complete`, success includes the monitor period, in which it may roll back. */
export function findRolloutOutcome(
  facts: ClusterFacts,
  service: Service,
): "succeeded" | "failed" | "open" {
  const { spec, revision, completedRevision, updatedAtMs } = service;
  if (completedRevision === revision || spec.isStopped || spec.batch?.isSuspended)
    return "succeeded";
  const key = serviceKeyOf(spec);
  const condition = serviceView(facts, key, service).conditions.find(
    ({ type }) => type === "Progressing",
  );
  if (condition?.status === "False") return "failed";
  if (condition?.reason !== "Complete") return "open";
  if (isJobMode(spec.mode)) return "succeeded";
  // The scheduler keeps one outdated task until the new ones have served for the monitor period.
  const isMonitored =
    elapsedMs(updatedAtMs, facts.nowMs ?? updatedAtMs) < spec.update.monitorMs ||
    tasksOf(facts.state, key).some(
      (task) =>
        task.desired === "stopped" && !areRevisionsEquivalent(service, task.revision, revision),
    );
  return isMonitored ? "open" : "succeeded";
}
