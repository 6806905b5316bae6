import { shouldRun } from "../../api/views/rollout/replica-failures.ts";
import { elapsedMs, type NodeId, type ServiceKey } from "../../lib/index.ts";
import type { Audience } from "../../model/reasons/redact.ts";
import type { NodeWarning, TaskFailure } from "../../model/reasons/schemas.ts";
import {
  type ClusterNode,
  type ClusterState,
  isAlike,
  type LogStatus,
  type Observations,
  type Onset,
  replicasOf,
  type Service,
  unknownAfterMs,
  unmetConstraint,
} from "../../model/state/index.ts";
import type { Sighting, Sightings } from "./survey.ts";

/**
 * The inputs of alert evaluation: one node's current view of the cluster. Times are by its wall
 * clock.
 */
export type Circumstances = {
  readonly self: NodeId;
  readonly state: ClusterState;
  readonly observations: Observations;
  readonly log: LogStatus;
  readonly nowMs: number;
  /** When the daemon started. Nothing earlier is known. */
  readonly startedAtMs: number;
  readonly leaderlessSinceMs: number | undefined;
  /** The node's own warnings, which may not be in its report yet. */
  readonly warnings: readonly NodeWarning[];
  /** Set if the alerts are to be redacted. */
  readonly audience?: Audience | undefined;
  /** The changes queued on this node. */
  readonly intents: readonly {
    readonly number: number;
    readonly change: string;
    readonly services: readonly string[];
    readonly state: "waiting" | "refused";
    readonly refusal?: string | undefined;
  }[];
  /** Looks up the last failure of a revision whose tasks may have been pruned. */
  readonly recall: (
    key: ServiceKey,
    of: { readonly revision: number; readonly atMs: number },
  ) => TaskFailure | undefined;
};

export type Scene = Circumstances & {
  readonly sightings: Sightings;
  /** Returns the revision that a rollback would restore, if it could be scheduled. */
  readonly revisionBack: (found: Case) => number | undefined;
};

/** A service under evaluation. */
export type Case = {
  readonly key: ServiceKey;
  readonly service: Service;
  readonly sightings: readonly Sighting[];
  /** The desired number of tasks. */
  readonly places: number;
};

export function caseOf(scene: Scene, key: ServiceKey, service: Service): Case {
  const sightings = scene.sightings.get(key) ?? [];
  return { key, service, sightings, places: placesOf(scene, service) };
}

function placesOf({ state, observations }: Scene, service: Service): number {
  const { spec } = service;
  if (spec.mode.kind === "replicated") return replicasOf(service);
  if (spec.mode.kind === "replicated-job") return spec.mode.completions;
  let count = 0;
  for (const node of state.nodes.values()) {
    const report = observations.reports.get(node.id);
    if (node.eligibility === "active" && unmetConstraint(spec, { node, report }) === undefined) {
      count += 1;
    }
  }
  return count;
}

/** Whether any desired task has yet to be replaced by the current revision. */
export function isUpdating({ service, sightings }: Case): boolean {
  return sightings.some(
    ({ task }) => shouldRun(task) && !isAlike(service, task.revision, service.revision),
  );
}

export function onsetOf({ observations }: Scene, node: NodeId, key: string): Onset | undefined {
  return observations.reports.get(node)?.onsets?.find((onset) => onset.key === key);
}

/** A daemon that exits for an upgrade is back within this time, in either version. */
const upgradeMs = 60_000;

/** Returns when a node became unreachable. Undefined if it is alive or within its grace period. */
export function silentSinceMs(scene: Scene, { id, admittedAtMs }: ClusterNode): number | undefined {
  const member = scene.observations.members.get(id);
  if (member?.status === "alive" || id === scene.self) return undefined;
  const sinceMs = member?.sinceMs ?? Math.max(admittedAtMs, scene.startedAtMs);
  const isUpgrading = scene.observations.reports.get(id)?.isUpgrading === true;
  const isSure = member !== undefined && member.status !== "suspect";
  const patienceMs = isUpgrading ? upgradeMs : isSure ? 0 : unknownAfterMs;
  return patienceMs === 0 || elapsedMs(sinceMs, scene.nowMs) > patienceMs ? sinceMs : undefined;
}
