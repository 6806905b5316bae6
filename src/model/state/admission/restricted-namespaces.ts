// Tracks the namespaces in which a deploy token or Git source has published ports. Nodes give them
// no port that another process has held. This is recorded, because a token may expire first.

import { type ClusterState, compareText } from "../cluster-state.ts";
import { recordsOf } from "../objects/stored-object.ts";

export function isRestrictedNamespace(state: ClusterState, namespace: string): boolean {
  return state.restrictedNamespaces?.includes(namespace) ?? false;
}

/** Adds namespaces to the record. Drops those that have become empty, which bounds it. */
export function withRestrictedNamespaces(
  state: ClusterState,
  added: readonly string[],
): ClusterState {
  const { restrictedNamespaces: recorded = [] } = state;
  if (added.every((namespace) => recorded.includes(namespace))) return state;
  const remaining = listDeployedNamespaces(state).intersection(new Set(recorded));
  return { ...state, restrictedNamespaces: [...remaining.union(new Set(added))].sort(compareText) };
}

export function withoutRestrictedNamespace(state: ClusterState, removed: string): ClusterState {
  const restrictedNamespaces = state.restrictedNamespaces?.filter(
    (namespace) => namespace !== removed,
  );
  return restrictedNamespaces ? { ...state, restrictedNamespaces } : state;
}

function listDeployedNamespaces(state: ClusterState): ReadonlySet<string> {
  return new Set([
    ...state.services.values().map(({ spec }) => spec.namespace),
    ...recordsOf(state, "frontend")
      .values()
      .map(({ namespace }) => namespace),
  ]);
}
