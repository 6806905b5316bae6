// Garbage-collects unused versions of secrets, configs and registry credentials.

import type { ClusterState } from "../cluster-state.ts";
import { serviceValueReferences } from "./stored-value-references.ts";
import {
  lastVersion,
  type StoredValue,
  type StoredValues,
  storedValueKey,
} from "./stored-values.ts";

/** Number of recent versions whose metadata is kept. */
const maxVersionRecords = 20;

/** The versions that retained revisions refer to, by {@link storedValueKey}. */
type References = ReadonlyMap<string, Versions>;
type Versions = ReadonlySet<number | undefined>;

export function withStoredValues(
  { values: _before, ...state }: ClusterState,
  values: StoredValues,
): ClusterState {
  return values.size === 0 ? state : { ...state, values };
}

/** Drops the versions that no task or rollback can need. */
export function pruneStoredValues(before: ClusterState, after: ClusterState): ClusterState {
  if (after.values === undefined) return after;
  if (after.values === before.values && hasSameUsers(before, after)) return after;
  const [referencesBefore, references] = [collectReferences(before), collectReferences(after)];
  const values = new Map<string, StoredValue>();
  for (const [key, value] of after.values) {
    if (value.goesWithUsers && referencesBefore.has(key) && !references.has(key)) continue;
    const was = neededVersions(before.values?.get(key), referencesBefore);
    values.set(key, pruneVersions(value, { was, is: neededVersions(value, references) }));
  }
  return withStoredValues(after, values);
}

function hasSameUsers({ services: before }: ClusterState, { services }: ClusterState): boolean {
  if (before === services) return true;
  if (before.size !== services.size) return false;
  return [...services].every(([key, { templates, spec }]) => {
    const was = before.get(key);
    return was?.templates === templates && was.spec.ingress === spec.ingress;
  });
}

/** The current version, the last staged one, and those that revisions refer to. */
function neededVersions(value: StoredValue | undefined, references: References): Versions {
  if (value === undefined) return new Set();
  return new Set([
    value.current,
    lastVersion(value),
    ...(references.get(storedValueKey(value)) ?? []),
  ]);
}

/**
 * A version that was never referenced keeps its body: a restore stores it before the service that
 * uses it.
 */
function pruneVersions(
  value: StoredValue,
  needed: Readonly<Record<"was" | "is", Versions>>,
): StoredValue {
  const versions = value.versions.flatMap((each, index, { length }) => {
    if (needed.is.has(each.version)) return each;
    if (index < length - maxVersionRecords) return [];
    const { body: _body, ...record } = each;
    return needed.was.has(each.version) ? record : each;
  });
  return { ...value, versions };
}

function collectReferences({ services }: ClusterState): References {
  const references = new Map<string, Set<number | undefined>>();
  for (const { spec, templates } of services.values()) {
    for (const reference of serviceValueReferences(spec, [...templates.values()])) {
      const key = storedValueKey(reference);
      references.set(
        key,
        (references.get(key) ?? new Set<number | undefined>()).add(reference.version),
      );
    }
  }
  return references;
}
