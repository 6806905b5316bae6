// Finds value sets, and the pods that read them.

import { filterIndex } from "../../../lib/map-index.ts";
import { containersOf, type TaskTemplate } from "../../spec/index.ts";
import type { InputEntry } from "../../spec/pods/input-spec.ts";
import { findAccount } from "../accounts/accounts.ts";
import type { ClusterState } from "../cluster-state.ts";
import {
  findObject,
  hasRecord,
  type ObjectName,
  type ObjectWith,
  recordsOf,
} from "../objects/stored-object.ts";

export type ValueSet = ObjectWith<"values">;

export function findValueSet(state: ClusterState, name: ObjectName): ValueSet | undefined {
  const object = findObject(state, name);
  return hasRecord(object, "values") ? object : undefined;
}

const withBlobs = filterIndex(({ record }: ValueSet) => typeof record.content !== "string");

/** Keeps its identity while those sets do. */
export function valueSetsInBlobs(state: ClusterState) {
  return withBlobs(recordsOf(state, "values"));
}

export function setsOfEntries(namespace: string, entries: readonly InputEntry[]): ObjectName[] {
  return entries.flatMap(({ source }) =>
    "set" in source ? { kind: source.set.kind, namespace, name: source.set.name } : [],
  );
}

/** The sets that a pod's containers get as variables or files. */
export function setsReadBy(namespace: string, template: TaskTemplate): readonly ObjectName[] {
  return containersOf(template).flatMap(({ template: { variables = [], projections = [] } }) =>
    setsOfEntries(namespace, [...variables, ...projections.flatMap(({ files }) => files)]),
  );
}

export function pullSecretsOf(
  state: ClusterState,
  namespace: string,
  { sandbox }: TaskTemplate,
): readonly ObjectName[] {
  if (sandbox === undefined) return [];
  const names =
    sandbox.pullSecrets ??
    findAccount(state, { namespace, name: sandbox.serviceAccount ?? "" })?.pullSecrets;
  return (names ?? []).map((name) => ({ kind: "Secret", namespace, name }));
}
