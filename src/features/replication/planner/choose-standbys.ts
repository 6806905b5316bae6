// Chooses the nodes that keep the copies of a volume group.

import type { NodeId } from "../../../lib/index.ts";
import { maxCopies } from "../../../model/spec/storage/protection-defaults.ts";
import { memberStatus, serviceKeyOf, tasksOnNode } from "../../../model/state/index.ts";
import { declaredPoolBytes } from "../../../model/state/replication/declared-size.ts";
import { usersOfGroup } from "../../../model/state/replication/desired-groups.ts";
import { groupsOf } from "../../../model/state/replication/groups.ts";
import { placementProblem, poolStatusOf } from "../../../model/state/replication/standby-rules.ts";
import type { VolumeGroup } from "../../../model/state/replication/volume-group.ts";
import { isShuttingDown } from "../../../model/state/scheduling/shutdown.ts";
import { copyProblem, standbyProblem } from "../../../scheduler/index.ts";
import type { Cluster, PlanInput } from "./plan-input.ts";

/** A standby that returns within this time catches up. After it, another node gets a full copy. */
const replaceAfterMs = 300_000;
const maxStandbys = 2 * maxCopies;

/** Adds a standby if one is missing. It drops the surplus only once `count` others are in sync. */
export function chooseStandbys(input: PlanInput, group: VolumeGroup, count: number) {
  const { standbys, inSync } = group;
  const fit = standbys.filter((node) => !needsReplacement(input, group, node));
  if (fit.length < count && standbys.length < maxStandbys) {
    const others = rank(
      input,
      group,
      usableNodes(input, group).filter((node) => !standbys.includes(node)),
    );
    const best = others.find((node) => standbyProblem(input, group, node) === undefined);
    // A copy on a node that cannot run the tasks still saves the data.
    const added = best ?? (standbys.length < count ? others[0] : undefined);
    return added === undefined ? standbys : [...standbys, added];
  }
  if (standbys.length <= count) return standbys;
  const ready = fit.filter(
    (node) =>
      inSync.includes(node) &&
      memberStatus(input.observations, node) === "alive" &&
      !isShuttingDown(input.state.nodes.get(node)),
  );
  return ready.length < count ? standbys : rank(input, group, ready).slice(0, count);
}

/** Standbys in sync come first, then other standbys. The target of a failed move comes last. */
export function listMoveTargets(input: Cluster, group: VolumeGroup): readonly NodeId[] {
  const { inSync, standbys, outcome } = group;
  const failed = outcome?.error !== undefined && "to" in outcome.request && outcome.request.to;
  return sortByCosts(rank(input, group, usableNodes(input, group)), (node) => [
    node === failed,
    !inSync.includes(node),
    !standbys.includes(node),
  ]).filter((node) => standbyProblem(input, group, node) === undefined);
}

function needsReplacement(input: PlanInput, group: VolumeGroup, node: NodeId): boolean {
  if (placementProblem(input, group, node) !== undefined) return true;
  // It will return, and then needs only the changes.
  if (isShuttingDown(input.state.nodes.get(node))) return false;
  const sent = poolStatusOf(input.observations, group, group.primary)?.standbys;
  const problem =
    standbyProblem(input, group, node) ?? sent?.find((each) => each.node === node)?.error;
  return problem !== undefined && input.hasLasted(`${node} fails ${group.id}`, replaceAfterMs);
}

function usableNodes(input: Cluster, group: VolumeGroup): readonly NodeId[] {
  return [...input.state.nodes.keys()].filter(
    (node) => node !== group.primary && copyProblem(input, group, node) === undefined,
  );
}

/** Best first: with room, in its own zone, with a pool, without other replicas, with few copies. */
function rank({ state, observations }: Cluster, group: VolumeGroup, nodes: readonly NodeId[]) {
  const zoneOf = (node: NodeId) => state.nodes.get(node)?.labels["zone"];
  const holdersOf = ({ primary, standbys }: VolumeGroup) => [primary, ...standbys];
  const zones = holdersOf(group)
    .filter((node) => !nodes.includes(node))
    .map(zoneOf);
  const services = usersOfGroup(state, group).services.map(serviceKeyOf);
  const copies = Map.groupBy(groupsOf(state).values().flatMap(holdersOf), (node) => node);
  const declaredBytes = declaredPoolBytes(state, group.volumes);
  const freeOn = (node: NodeId) => observations.reports.get(node)?.replication?.freeBytes ?? 0;
  return sortByCosts(nodes, (node) => [
    freeOn(node) + (poolStatusOf(observations, group, node)?.sizeBytes ?? 0) < declaredBytes,
    zones.includes(zoneOf(node)),
    poolStatusOf(observations, group, node) === undefined,
    tasksOnNode(state, node).some(
      (task) => task.desired === "running" && services.includes(task.service),
    ),
    copies.get(node)?.length ?? 0,
    -freeOn(node),
  ]);
}

/** A stable sort by the first cost that differs. */
function sortByCosts(nodes: readonly NodeId[], costsOf: (node: NodeId) => (number | boolean)[]) {
  return nodes
    .map((node) => ({ node, costs: costsOf(node).map(Number) }))
    .sort((a, b) => a.costs.map((cost, i) => cost - (b.costs[i] ?? 0)).find(Boolean) ?? 0)
    .map(({ node }) => node);
}
