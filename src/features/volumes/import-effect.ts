// Determines whether services will use a volume that was imported on a node.

import type { NodeId } from "../../lib/index.ts";
import { pinsToNode } from "../../model/spec/index.ts";
import {
  type ClusterNode,
  type ClusterState,
  describeUnmetConstraint,
  findUnmetConstraint,
  locationNodeName,
  locationsOfVolume,
  memberStatus,
  type Observations,
  perNodeSlot,
  recordNameOf,
  usesOfVolume,
} from "../../model/state/index.ts";
import { describeUnschedulable } from "../../model/state/scheduling/schedulability.ts";

type Facts = { readonly state: ClusterState; readonly observations: Observations };

/** The unreachable node whose data an import on `node` replaces, should that node be removed. */
export function findReplacedNode(
  { state, observations }: Facts,
  volume: string,
  node: NodeId,
): NodeId | undefined {
  const locations = locationsOfVolume(state, volume);
  if (locations.some(({ nodeId, lost }) => nodeId === node || lost)) return undefined;
  const unreachable = locations.filter(
    ({ slot, nodeId }) => slot !== perNodeSlot && memberStatus(observations, nodeId) !== "alive",
  );
  const chosen =
    unreachable.find(({ replacement }) => replacement === node) ??
    unreachable.find(({ replacement }) => !replacement) ??
    unreachable[0];
  return chosen?.nodeId;
}

/** Explains why services will not start on an import, and how to change that. */
export function explainUnusedImport(
  { state, observations }: Facts,
  volume: string,
  target: ClusterNode,
): string | undefined {
  const node = target.name;
  const uses = usesOfVolume(state, volume);
  const locations = locationsOfVolume(state, volume).filter(({ slot }) => slot !== perNodeSlot);
  if (locations.length === 0 || uses.some(({ mount }) => !pinsToNode(mount))) return undefined;
  if (locations.some(({ nodeId }) => nodeId === target.id)) {
    const known = { node: target, report: observations.reports.get(target.id) };
    for (const { spec } of uses) {
      const unmet = findUnmetConstraint(spec, known);
      if (unmet)
        return `a service that uses ${volume} may not run on ${node}: ${describeUnmetConstraint(unmet, known)}. Change that, or copy the volume to another node`;
    }
    const closed = describeUnschedulable(target);
    return closed === undefined
      ? undefined
      : `${node} is ${closed}, so no task starts on the import. Resume the node, or copy the volume to another`;
  }
  const replaced = locations.find(({ replacement }) => replacement === target.id);
  const [name, ...others] = new Set(
    (replaced ? [replaced] : locations).map((each) => locationNodeName(state, each)),
  );
  if (replaced !== undefined) {
    return `the import is not used yet, because ${name} may return with newer data. If it is permanently lost: skein node rm --force ${name}`;
  }
  const problem = `no service will use the import: the data of ${volume} is on ${[name, ...others].join(", ")}`;
  const storage = recordNameOf(state, volume);
  return `${problem}. To use the import instead: skein volume adopt ${storage} --node ${node} --from ${name}`;
}
