// Finds value sets, and the pods that read them.

import { filterIndex } from "../../../lib/map-index.ts";
import { containersOf, type ServiceSpec, type TaskTemplate } from "../../spec/index.ts";
import type { InputEntry } from "../../spec/pods/input-spec.ts";
import { findAccount } from "../accounts/accounts.ts";
import type { ClusterState } from "../cluster-state.ts";
import {
  describeObject,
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
  return setsOfEntries(namespace, inputsOf(template));
}

function inputsOf(template: TaskTemplate): readonly InputEntry[] {
  return containersOf(template).flatMap(({ template: { variables = [], projections = [] } }) => [
    ...variables,
    ...projections.flatMap(({ files }) => files),
  ]);
}

/** Names the first missing set, key or service account without which a pod cannot start. */
export function findMissingInput(
  state: ClusterState,
  { namespace, template }: Pick<ServiceSpec, "namespace" | "template">,
): string | undefined {
  for (const { source } of inputsOf(template)) {
    if (!("set" in source) || source.set.isOptional) continue;
    const name = { ...source.set, namespace };
    const set = findValueSet(state, name);
    if (set === undefined) return describeObject(name);
    if (source.kind === "key" && !set.record.keys.includes(source.key))
      return `key "${source.key}" of ${describeObject(name)}`;
  }
  const { serviceAccount: name, mountsToken = true } = template.sandbox ?? {};
  if (name === undefined || !mountsToken || findAccount(state, { namespace, name }))
    return undefined;
  return describeObject({ kind: "ServiceAccount", namespace, name });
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
