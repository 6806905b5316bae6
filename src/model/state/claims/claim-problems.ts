// Explains why a claim cannot be mounted. The results are clauses.

import { matchesSelector } from "../../spec/pods/label-selector.ts";
import type { ClusterState } from "../cluster-state.ts";
import { type KnownNode, selectableLabels } from "../scheduling/node-labels.ts";
import type { Task } from "../task.ts";
import { explainUnbound } from "./bind-claims.ts";
import { type ClaimMount, claimsOfTask } from "./claim-mounts.ts";
import type { PersistentVolume } from "./claims.ts";

export function findBindingProblem(
  state: ClusterState,
  { name, claim, volume }: ClaimMount,
): string | undefined {
  if (claim === undefined)
    return `the claim ${name} does not exist. Create the PersistentVolumeClaim`;
  return volume ? undefined : `the claim ${name} is not bound: ${explainUnbound(state, claim)}`;
}

export function allowsNode({ record }: PersistentVolume, node: KnownNode): boolean {
  return record.nodes?.some((term) => matchesSelector(term, selectableLabels(node))) ?? true;
}

export function describeAffinity({ name }: PersistentVolume): string {
  return `the node affinity of PersistentVolume ${name} excludes the node`;
}

/** A claim may have been bound again since its task was placed. */
export function findClaimProblem(
  state: ClusterState,
  task: Task,
  node: KnownNode,
): string | undefined {
  return claimsOfTask(state, task)
    .map((each) =>
      each.volume && !allowsNode(each.volume, node)
        ? describeAffinity(each.volume)
        : findBindingProblem(state, each),
    )
    .find(Boolean);
}
