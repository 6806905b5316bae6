import { elapsedMs } from "../../lib/clock.ts";
import { isJobMode } from "../../model/spec/index.ts";
import { findLive } from "../../model/state/automation/source-fingerprints.ts";
import {
  composeKind,
  formatResource,
  type Inventory,
} from "../../model/state/automation/source-inventory.ts";
import {
  areRevisionsEquivalent,
  type ClusterState,
  type Service,
  serviceKeyOf,
  tasksOf,
} from "../../model/state/index.ts";
import { findMembership, isOpen, releasesOf } from "../../model/state/releases/release.ts";
import type { Release } from "../../model/state/releases/release-record.ts";
import type { SourceView } from "../contract/workloads/sources.ts";
import { type ClusterFacts, serviceView } from "./service-views.ts";

/**
 * Sums up the rollouts of the services that a source has deployed. `incomplete` has the
 * `Progressing` conditions of those that are not complete, whose messages are constants.
 */
export function sourceRolloutView(
  facts: ClusterFacts,
  namespace: string,
  inventory: Inventory | undefined,
): SourceView["rollout"] {
  const incomplete = (inventory?.resources ?? []).flatMap((entry) => {
    const service = findLive(facts.state, namespace, entry)?.service;
    if (service === undefined || entry.isRemoved) return [];
    const { conditions } = serviceView(facts, serviceKeyOf(service.spec), service);
    return conditions
      .filter(({ type, reason }) => type === "Progressing" && reason !== "Complete")
      .map(({ type: _type, ...condition }) => ({ resource: formatResource(entry), ...condition }));
  });
  const last = findLastRelease(facts.state, namespace, inventory);
  const release = last && {
    number: last.number,
    outcome: last.outcome,
    failedService: last.failedService,
  };
  if (incomplete.some(({ status }) => status === "False"))
    return { state: "failed", incomplete, release };
  const isMonitored = incomplete.length === 0 && last?.outcome === "active";
  if (isMonitored || incomplete.some(({ reason }) => reason !== "Paused"))
    return { state: "progressing", incomplete, release };
  // A revert after a failure changes nothing, so it has no release of its own.
  return { state: "complete", incomplete, release: last?.failedService ? undefined : release };
}

/** The newest release that has changed one of a source's services. */
function findLastRelease(
  state: ClusterState,
  namespace: string,
  inventory: Inventory | undefined,
): Release | undefined {
  const own = inventory?.resources.filter(({ kind }) => kind === composeKind);
  const names = new Set(own?.map(({ name }) => name));
  return releasesOf(state, namespace).findLast(({ members }) =>
    members.some(({ name }) => names.has(name)),
  );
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
  const { release, member } = findMembership(facts.state, key) ?? {};
  if (release !== undefined && isOpen(release) && !member?.isDone)
    return release.outcome === "failed" ? "failed" : "open";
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
