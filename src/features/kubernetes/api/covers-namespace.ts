// Decides whether a grant covers a namespace, given its name in the Kubernetes API.

import { namespacesOf, ownersOf } from "../../../model/state/admission/owners.ts";
import type { ClusterState, Grant } from "../../../model/state/index.ts";
import { isInScope, listNamedNamespaces } from "../../../model/state/namespace-scope.ts";
import { escapeName } from "../object.ts";

const nativeNamesCache = new WeakMap<ClusterState, ReadonlyMap<string, readonly string[]>>();

export function coversNamespace({ namespaces }: Grant, name: string, state: ClusterState): boolean {
  if (namespaces === undefined) return true;
  if (listNamedNamespaces(namespaces).some((each) => escapeName(each) === name)) return true;
  if (!isInScope(namespaces, name)) return false;
  // The project `pr_1` appears here as `pr-1-HASH`, although the prefix `pr-` does not cover it.
  return listNativeNames(state, name).every((native) => isInScope(namespaces, native));
}

function listNativeNames(state: ClusterState, name: string): readonly string[] {
  const byEscapedName = nativeNamesCache.getOrInsertComputed(state, () =>
    Map.groupBy(namespacesOf(state, ownersOf(state)), escapeName),
  );
  return byEscapedName.get(name) ?? [];
}
