// Says what a what-if does to each protected volume, and how much data it could lose.

import type { ProtectedVolumeView } from "../../../api/contract/storage/replication.ts";
import type { VolumeOutcomeView } from "../../../api/contract/workloads/plan.ts";
import {
  findPrimaryFault,
  type ProtectionFacts,
  protectedVolumeViews,
} from "../../../api/views/protected-volumes.ts";
import type { NodeId } from "../../../lib/index.ts";
import { formatDuration } from "../../../lib/units.ts";
import {
  type ClusterState,
  memberStatus,
  nodeName,
  storageOf,
} from "../../../model/state/index.ts";
import { groupOfVolume } from "../../../model/state/replication/groups.ts";
import { poolStatusOf } from "../../../model/state/replication/standby-rules.ts";
import type { VolumeGroup } from "../../../model/state/replication/volume-group.ts";
import { failoverProblem } from "../../../scheduler/index.ts";

export type Simulation = {
  readonly before: ProtectionFacts;
  readonly after: ClusterState;
  readonly killed: ReadonlySet<NodeId>;
  readonly hasQuorum: boolean;
  readonly nowMs: number;
};

type Comparison = Simulation & {
  /** The cluster at the end, with the killed nodes down. */
  readonly end: ProtectionFacts;
  readonly view: ProtectedVolumeView;
  readonly old: VolumeGroup | undefined;
};

/** The clause has the volume as its subject. */
type Outcome = readonly [kind: string, clause: string];

/** Lists only the affected volumes. */
export function listVolumeOutcomes(simulation: Simulation): VolumeOutcomeView[] {
  const { before, after, killed } = simulation;
  const members = new Map(before.observations.members);
  for (const id of after.nodes.keys()) {
    if (killed.has(id)) members.set(id, { status: "failed", sinceMs: 0 });
    else if (!before.state.nodes.has(id)) members.set(id, { status: "alive", sinceMs: 0 });
  }
  const end = { state: after, observations: { ...before.observations, members } };
  return protectedVolumeViews(end).flatMap((view) => {
    const { name, namespace } = view;
    const [old, group] = [groupOfVolume(before.state, name), groupOfVolume(after, name)];
    const located =
      storageOf(before.state)
        .get(name)
        ?.locations.map(({ nodeId }) => nodeId) ?? [];
    const lostCopies = [...new Set([...located, ...(old?.standbys ?? [])])]
      .filter((node) => killed.has(node))
      .map((node) => nodeName(after, node));
    const comparison = { ...simulation, end, view, old };
    const main = group
      ? describePrimary(comparison, group)
      : lostCopies.length > 0
        ? describeLastCopy(comparison)
        : undefined;
    const added = group?.standbys.filter(
      (node) => ![...located, ...(old?.standbys ?? [])].includes(node),
    );
    const clauses = [
      lostCopies.length > 0 && `loses its copy on ${lostCopies.join(" and ")}`,
      main?.[1],
      ...(added ?? []).map((node) => `gets a standby on ${nodeName(after, node)}`),
    ].filter(Boolean);
    if (clauses.length === 0) return [];
    if (view.state === "degraded" && view.copiesInSync < view.desiredCopies)
      clauses.push(`is left with ${view.copiesInSync} of ${view.desiredCopies} copies`);
    return {
      name,
      namespace,
      outcome: main?.[0] ?? "stays",
      lostCopies,
      effect: clauses.join("; "),
    };
  });
}

function describePrimary(comparison: Comparison, group: VolumeGroup): Outcome | undefined {
  const { before, end, view, old, killed, hasQuorum } = comparison;
  if (old === undefined) return ["converts", `gets a pool on ${view.primary}`];
  if (old.primary !== group.primary) {
    if (!killed.has(old.primary) && !findPrimaryFault(before, old))
      return ["moves", `moves to ${view.primary} without loss`];
    return [
      "fails_over",
      `fails over to ${view.primary}, ${describeLoss(comparison, old, group.primary)}`,
    ];
  }
  if (findPrimaryFault(end, group)) return describeWait(comparison, group);
  if (!hasQuorum && group.fence)
    return ["fenced", "is fenced, so its tasks stop until the quorum is back"];
  return view.drainObstacle
    ? ["blocks_drain", `blocks the drain: ${view.drainObstacle}`]
    : undefined;
}

function describeWait(comparison: Comparison, group: VolumeGroup): Outcome {
  const { end, killed, hasQuorum } = comparison;
  const isAlive = (node: NodeId) => memberStatus(end.observations, node) === "alive";
  const holders = [
    ...group.inSync,
    ...group.standbys.filter((node) => poolStatusOf(end.observations, group, node)?.newest),
  ].filter((node) => !killed.has(node));
  const standby = holders.find(isAlive) ?? holders[0];
  if (standby === undefined) return describeLastCopy(comparison);
  const target = `${nodeName(end.state, standby)}, ${describeLoss(comparison, group, standby)}`;
  if (!hasQuorum) return ["awaits_failover", `waits for a quorum and a failover to ${target}`];
  const cause = failoverProblem(end, group) ?? "no standby can take over";
  return ["awaits_failover", `waits for a manual failover (${cause}) to ${target}`];
}

function describeLoss({ before, nowMs }: Comparison, group: VolumeGroup, standby: NodeId): string {
  const poolOn = (node: NodeId) => poolStatusOf(before.observations, group, node);
  if (!group.inSync.includes(standby))
    return `whose copy is ${formatDuration(nowMs - (poolOn(standby)?.newest?.atMs ?? nowMs))} old`;
  const lagMs = poolOn(group.primary)?.standbys?.find(({ node }) => node === standby)?.lagMs;
  const lag = lagMs === undefined ? "" : ` (the lag is ${formatDuration(lagMs)})`;
  return `which can lose up to ${formatDuration(group.policy.copies.maxLossMs)} of writes${lag}`;
}

function describeLastCopy({ before, end, view, nowMs }: Comparison): Outcome {
  const { locations = [] } = storageOf(before.state).get(view.name) ?? {};
  const { backup } =
    locations.find(
      ({ nodeId, lost }) => lost || memberStatus(end.observations, nodeId) !== "alive",
    ) ?? {};
  if (backup?.success === undefined) return ["lost", "has no other copy and no backup"];
  const doubt = backup.repository.startsWith("/") ? ", if its directory outlives the node" : "";
  return [
    "backup_only",
    `has only a backup that is ${formatDuration(nowMs - backup.success.atMs)} old${doubt}`,
  ];
}
