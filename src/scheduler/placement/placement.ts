// Chooses the node for a task: filters the nodes by feasibility, then ranks the rest.

import { type NodeId, pluralize } from "../../lib/index.ts";
import { formatBytes, formatCpus, formatCpusCompact } from "../../lib/units.ts";
import { clampCpuLimit, containersOf } from "../../model/spec/index.ts";
import { hasMemoryLimit } from "../../model/spec/pod.ts";
import { getNodeAttribute, sameValue } from "../../model/state/index.ts";
import type { PlacementRefusal } from "../explain/pending.ts";
import type { NodeInfo, SchedulerView } from "../scheduler-view.ts";
import { createFeasibilityCheck, taskRequirements } from "./feasibility.ts";
import type { TaskRequirements } from "./filters.ts";
import type { NodeUsages } from "./node-usage.ts";
import type { PlacementRequest } from "./placement-request.ts";
import { topologyRanker } from "./pod-topology.ts";
import { pathAffinity } from "./shared-paths.ts";
import { distanceFromProject, sharerConflicts, unreportedPaths } from "./storage-affinity.ts";
import { countSiblingsAndPeers, findStorePeers, type StorePeers } from "./store-peers.ts";

export type Placement =
  | {
      readonly kind: "placed";
      readonly nodeId: NodeId;
      /** Human-readable explanation of the choice. */
      readonly why: string;
    }
  | { readonly kind: "unplaceable"; readonly refusals: readonly PlacementRefusal[] };

/** A node's scores, compared lexicographically. Lower is better. */
type Ranked = { readonly node: NodeInfo; readonly rank: readonly number[] };

/**
 * Chooses the node for one replica. Feasible nodes are ranked by, in order:
 * 1. whether the services that share its volumes can follow, then whether its memory limit holds;
 * 2. its recent failures there, then a pod's preferred affinity and spread;
 * 3. its predecessor's node;
 * 4. its host paths, and the services that share them;
 * 5. the volumes of its project;
 * 6. the service's spread preferences;
 * 7. fewest siblings, so that a node failure costs the fewest replicas, then fewest tasks, then
 * most free memory. With `pack`, the fullest node instead.
 *
 * The other members of a store count as siblings in 6 and 7, and a member skips 5.
 * Ties are broken by node id, so that every leader makes the same choice.
 */
export function placeTask(
  view: SchedulerView,
  usages: NodeUsages,
  request: PlacementRequest,
): Placement {
  const needs = taskRequirements(view, usages, request);
  // The pending replicas of a service mostly fail for the same reasons, which are found only once.
  const { service, template, only, siblings, leaving } = request;
  const inputs = () => [
    usages.version,
    only,
    needs,
    service.spec,
    template,
    [...siblings],
    [...leaving],
  ];
  const last = lastFailures.get(usages);
  if (last !== undefined && sameValue(last.inputs, inputs())) return last.placement;
  const placement = chooseNode(view, usages, request, needs);
  if (placement.kind === "placed") lastFailures.delete(usages);
  else lastFailures.set(usages, { inputs: inputs(), placement });
  return placement;
}

/** The last placement of each plan if it failed, and all that its feasibility checks depend on. */
const lastFailures = new WeakMap<NodeUsages, { inputs: unknown; placement: Placement }>();

function chooseNode(
  view: SchedulerView,
  usages: NodeUsages,
  request: PlacementRequest,
  needs: TaskRequirements,
): Placement {
  const refusals: PlacementRefusal[] = [];
  const peers = findStorePeers(view, usages, request);
  const checkNode = createFeasibilityCheck(view, usages, request, needs);
  const rankNode = createRanker(view, usages, request, peers);
  let best: Ranked | undefined;
  let second: Ranked | undefined;
  let feasible = 0;
  for (const node of listCandidates(view, request.only)) {
    const refusal = checkNode(node);
    if (refusal !== undefined) {
      refusals.push(refusal);
      continue;
    }
    feasible += 1;
    const ranked = { node, rank: rankNode(node) };
    if (best === undefined || compareRanks(ranked.rank, best.rank) < 0) {
      second = best;
      best = ranked;
    } else if (second === undefined || compareRanks(ranked.rank, second.rank) < 0) {
      second = ranked;
    }
  }
  if (best === undefined) return { kind: "unplaceable", refusals };
  const why = describeChoice(usages, request, { best, second, feasible, refused: refusals.length });
  return { kind: "placed", nodeId: best.node.node.id, why: why + describePeers(peers) };
}

/** Whether a node ranks higher than another by more than the last tie-breaker. */
export function ranksHigher(
  view: SchedulerView,
  usages: NodeUsages,
  request: PlacementRequest,
  [node, other]: readonly [NodeInfo, NodeInfo],
): boolean {
  const rankNode = createRanker(view, usages, request, findStorePeers(view, usages, request));
  return compareRanks(rankNode(node).slice(0, -1), rankNode(other)) < 0;
}

/** Formats the load by which a node is ranked. */
export function describeLoad(
  usages: NodeUsages,
  { siblings, template }: PlacementRequest,
  { node, report }: NodeInfo,
  siblingsText = "of this service",
): string {
  const usage = usages.of(node.id);
  const freeCpu = (report?.capacity.cpuMillis ?? 0) - usage.cpuMillis;
  const freeMemory = (report?.capacity.memoryBytes ?? 0) - usage.memoryBytes;
  const own = siblings.get(node.id) ?? 0;
  const limits =
    report === undefined ? "" : describeClampedLimits(template, report.capacity.cpuMillis);
  return `${own} ${siblingsText}, ${pluralize(usage.tasks, "task")} in total, ${formatCpus(freeCpu)} and ${formatBytes(freeMemory)} unreserved${limits}`;
}

/** A CPU limit does not affect placement: a node clamps a limit that it cannot set. */
function describeClampedLimits(
  template: PlacementRequest["template"],
  capacityMillis: number,
): string {
  return containersOf(template)
    .flatMap((each) => each.template.limits.cpuMillis ?? [])
    .map((requested) => {
      const clamped = clampCpuLimit(capacityMillis, requested);
      return clamped === requested
        ? ""
        : `, and sets a limit of ${formatCpus(clamped)} instead of ${formatCpusCompact(requested)}`;
    })
    .join("");
}

function describeChoice(
  usages: NodeUsages,
  request: PlacementRequest,
  found: {
    readonly best: Ranked;
    readonly second: Ranked | undefined;
    readonly feasible: number;
    readonly refused: number;
  },
): string {
  if (request.only !== undefined) return "Every node that meets the constraints runs one task.";
  const { best, second, feasible, refused } = found;
  // Past tense, since this is read much later. Tasks about to be replaced were not counted.
  const load = ({ node }: Ranked) =>
    `${node.node.name} had ${describeLoad(usages, request, node, "of this service staying")}`;
  if (second === undefined) return `${load(best)}. No other node could take it.`;
  const able = `${feasible} of ${feasible + refused}`;
  return `${load(best)}; next best: ${load(second)}. ${able} nodes could take it.`;
}

function describePeers({ declared }: StorePeers): string {
  if (declared === 0) return "";
  return ` It prefers a node without the ${pluralize(declared, "other member")} of its store.`;
}

function listCandidates(view: SchedulerView, only: NodeId | undefined): readonly NodeInfo[] {
  if (only === undefined) return view.nodesInOrder;
  const node = view.node(only);
  return node === undefined ? [] : [node];
}

const noCapacity = { cpuMillis: 0, memoryBytes: 0 };

function createRanker(
  view: SchedulerView,
  usages: NodeUsages,
  request: PlacementRequest,
  peers: StorePeers,
): (node: NodeInfo) => readonly number[] {
  const { service, failures, preferredNode } = request;
  const siblings = countSiblingsAndPeers(request, peers);
  const missingPaths = unreportedPaths(view, request);
  const distance = distanceFromProject(view, usages, request, peers);
  const affinity = pathAffinity(view, usages, request);
  const conflicts = sharerConflicts(view, usages, request);
  const { preferences = [], strategy } = service.spec.placement;
  const spreadCounts = preferences.map(({ spread }) => countByAttribute(view, siblings, spread));
  const isPlain =
    preferences.length === 0 && strategy === undefined && !request.template.sandbox?.scheduling;
  const podPreferences = topologyRanker(view, usages, request);
  const needsLimit = hasMemoryLimit(request.template);
  return (candidate) => {
    const { id } = candidate.node;
    const usage = usages.of(id);
    const capacity = candidate.report?.capacity ?? noCapacity;
    const failed = failures.get(id) ?? 0;
    const unlimited = Number(needsLimit && candidate.report?.lacksMemoryLimits === true);
    const notPreferred = Number(preferredNode !== undefined && id !== preferredNode);
    if (isPlain) {
      // Fast path for most services: a large plan builds half a million of these lists.
      const free = usage.memoryBytes - capacity.memoryBytes;
      return [
        conflicts(candidate),
        unlimited,
        failed,
        notPreferred,
        missingPaths(candidate),
        -affinity(candidate),
        distance(candidate),
        siblings.get(id) ?? 0,
        usage.tasks,
        free,
      ];
    }
    const preferred = preferences.map(
      ({ spread }, i) => spreadCounts[i]?.get(getNodeAttribute(candidate, spread)) ?? 0,
    );
    const load =
      strategy === "pack"
        ? [-dominantShare(usage, capacity), -usage.tasks]
        : [siblings.get(id) ?? 0, usage.tasks, usage.memoryBytes - capacity.memoryBytes];
    return [
      conflicts(candidate),
      unlimited,
      failed,
      ...podPreferences(candidate),
      notPreferred,
      missingPaths(candidate),
      -affinity(candidate),
      distance(candidate),
      ...preferred,
      ...load,
    ];
  };
}

/** Counts siblings per value of a node attribute. */
function countByAttribute(
  view: SchedulerView,
  siblings: ReadonlyMap<NodeId, number>,
  key: string,
): ReadonlyMap<string | undefined, number> {
  const spreadCounts = new Map<string | undefined, number>();
  for (const [id, count] of siblings) {
    const node = view.node(id);
    if (node === undefined) continue;
    const value = getNodeAttribute(node, key);
    spreadCounts.set(value, (spreadCounts.get(value) ?? 0) + count);
  }
  return spreadCounts;
}

/** The utilization of a node's scarcest resource, from 0 to 1. */
function dominantShare(
  used: { readonly cpuMillis: number; readonly memoryBytes: number },
  capacity: { readonly cpuMillis: number; readonly memoryBytes: number },
): number {
  return Math.max(
    used.cpuMillis / Math.max(1, capacity.cpuMillis),
    used.memoryBytes / Math.max(1, capacity.memoryBytes),
  );
}

function compareRanks(a: readonly number[], b: readonly number[]): number {
  // An indexed loop: this runs for every node at every placement, and an iterator doubles its cost.
  for (let i = 0; i < a.length; i += 1) {
    const difference = (a[i] ?? 0) - (b[i] ?? 0);
    if (difference !== 0) return difference;
  }
  return 0;
}
