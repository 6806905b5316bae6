// Derives a pod's status and health from its containers.

import { containersOf, type TaskContainer, type TaskTemplate } from "../model/spec/index.ts";
import type { ContainerStatus, TaskHealth } from "../model/state/index.ts";
import type { ContainerHealth } from "./health/health.ts";
import { findCurrentContainers } from "./pod.ts";
import type { Container } from "./runtime/index.ts";
import { emptyTaskRecord, type TaskRecord } from "./task-record.ts";

type HealthLookup = (containerId: string) => ContainerHealth | undefined;

/** Returns the statuses of a pod's containers in start order. */
export function buildContainerStatuses(
  template: TaskTemplate,
  record: TaskRecord | undefined,
  containers: readonly Container[],
  healthOf: HealthLookup,
): readonly ContainerStatus[] {
  const present = findCurrentContainers(record ?? emptyTaskRecord, containers);
  return containersOf(template).map((each) => buildStatus(each, present.get(each.name), healthOf));
}

function buildStatus(
  { name, role, template }: TaskContainer,
  container: Container | undefined,
  healthOf: HealthLookup,
): ContainerStatus {
  const identity = { name, role } as const;
  if (container === undefined) return { ...identity, state: "waiting", health: "none" };
  const { id, state } = container;
  if (state.kind === "exited") {
    const { exitCode, isInterrupted } = state;
    const outcome = exitCode === 0 && isInterrupted !== true ? "succeeded" : "failed";
    return { ...identity, state: outcome, health: "none", containerId: id, exitCode };
  }
  const isChecked = template.healthCheck !== undefined && role !== "init";
  const health = healthOf(id)?.health ?? (isChecked ? "starting" : "none");
  return { ...identity, state: "running", health, containerId: id };
}

/** Whether all non-init containers have started and none has failed. */
export function isPodUp(containers: readonly ContainerStatus[]): boolean {
  return containers.every(
    ({ role, state }) =>
      role === "init" || state === "running" || (role === "companion" && state === "succeeded"),
  );
}

/** A pod is healthy when all its containers that have a health check are healthy. */
export function aggregatePodHealth(containers: readonly ContainerStatus[]): TaskHealth {
  const all = new Set(containers.map(({ health }) => health));
  const worst = (["unhealthy", "starting", "healthy"] as const).find((each) => all.has(each));
  return worst ?? "none";
}
