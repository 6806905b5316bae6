// Derived settings of the updates of sandboxed services.

import type { RolloutSpec, ServiceSpec } from "../service-spec.ts";
import type { PodCount, PodUpdateSpec } from "./pod-update-spec.ts";

/** The `update` of a sandboxed service. A pod is available once it was ready for `minReadyMs`. */
export function toPodUpdate(pods: PodUpdateSpec, minReadyMs = 0): RolloutSpec {
  const mayOverlap = pods.kind === "on-delete" || (pods.maxSurge?.value ?? 0) > 0;
  return {
    parallelism: pods.kind === "recreate" ? 0 : 1,
    delayMs: 0,
    order: mayOverlap ? "start-first" : "stop-first",
    monitorMs: minReadyMs,
    failureAction: "continue",
    maxFailureRatio: 0,
    pods,
  };
}

export function resolveCount(count: PodCount | undefined, total: number, round = Math.ceil) {
  return count?.isPercent ? round((count.value * total) / 100) : (count?.value ?? 0);
}

/** The limits of a rolling update for a desired number of pods. One of them is always positive. */
export function rolloutLimits({ update: { pods }, mode }: ServiceSpec, desired: number) {
  const maxSurge = resolveCount(pods?.maxSurge, desired);
  const round = mode.kind === "global" ? Math.ceil : Math.floor;
  const unavailable = resolveCount(pods?.maxUnavailable, desired, round);
  return { maxSurge, maxUnavailable: maxSurge === 0 ? Math.max(1, unavailable) : unavailable };
}

/** Whether a slot's pods all have one name, so that two of them must never run at once. */
export function hasStableNames({ template: { sandbox } }: ServiceSpec): boolean {
  return sandbox !== undefined && sandbox.naming.kind !== "generated";
}

/** Whether a rollout is meant to leave a slot's outdated pod running. */
export function isExemptFromUpdate({ update: { pods } }: ServiceSpec, slot: number): boolean {
  return pods?.kind === "on-delete" || slot <= (pods?.partition ?? 0);
}
