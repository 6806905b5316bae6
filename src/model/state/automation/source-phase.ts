// Summarizes a source for its controller, the API, alerts and metrics.

import type { ClusterState } from "../cluster-state.ts";
import { isRunningMigration } from "../releases/redeploys.ts";
import type { Automation } from "./automation.ts";
import type { SyncTarget } from "./source.ts";
import { type Drift, findDrift } from "./source-drift.ts";
import { findLive } from "./source-fingerprints.ts";
import { namespaceOfSource } from "./source-grant.ts";
import { composeKind } from "./source-inventory.ts";

export type Source = Automation<"source">;

export const sourcePhases = [
  "synced",
  "syncing",
  "drifted",
  "rolled_back",
  "failed",
  "suspended",
] as const;

export function driftOf(state: ClusterState, source: Source): Drift[] {
  return findDrift(state, namespaceOfSource(source), source.status?.inventory);
}

/** A Compose service of the source that is a running migration, for which a commit has to wait. */
export function findRunningMigration(state: ClusterState, source: Source): string | undefined {
  return source.status?.inventory?.resources.find((entry) => {
    if (entry.kind !== composeKind) return false;
    const service = findLive(state, namespaceOfSource(source), entry)?.service;
    return service !== undefined && isRunningMigration(state, service);
  })?.name;
}

export function isSameTarget(a: SyncTarget | undefined, b: SyncTarget): boolean {
  return a?.commit === b.commit && a.generation === b.generation;
}

/** A resource that was deliberately not pruned leaves the source `synced`. */
export function phaseOf(state: ClusterState, source: Source): (typeof sourcePhases)[number] {
  const { synced, attempt, failure, pollFailure, request } = source.status ?? {};
  if (source.spec.isSuspended) return "suspended";
  if (request !== undefined || (pollFailure ?? attempt ?? synced)?.generation !== source.generation)
    return "syncing";
  if (pollFailure) return "failed";
  if (attempt) return isSameTarget(failure, attempt) ? "failed" : "syncing";
  const kinds = driftOf(state, source).map(({ kind }) => kind);
  if (kinds.includes("rolled_back")) return "rolled_back";
  return kinds.some((kind) => kind !== "extraneous") ? "drifted" : "synced";
}
