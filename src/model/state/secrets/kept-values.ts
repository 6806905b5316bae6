// Garbage-collects unused versions of secrets, configs and registry credentials.

import type { ClusterState } from "../cluster-state.ts";
import { referencesOfService } from "./value-uses.ts";
import { lastVersion, type StoredValue, type Values, valueKey } from "./values.ts";

/** Number of recent versions whose metadata is kept. */
const maxVersionRecords = 20;

/** The versions that retained revisions refer to, by {@link storedValueKey}. */
type Named = ReadonlyMap<string, Versions>;
type Versions = ReadonlySet<number | undefined>;

export function withValues(
  { values: _before, ...state }: ClusterState,
  values: Values,
): ClusterState {
  return values.size === 0 ? state : { ...state, values };
}

/** Drops the versions that no task or rollback can need. */
export function withoutUnneededValues(before: ClusterState, after: ClusterState): ClusterState {
  if (after.values === undefined) return after;
  if (after.values === before.values && hasSameUsers(before, after)) return after;
  const [namedBefore, named] = [namedBy(before), namedBy(after)];
  const values = new Map<string, StoredValue>();
  for (const [key, value] of after.values) {
    if (value.goesWithUsers && namedBefore.has(key) && !named.has(key)) continue;
    const was = neededOf(before.values?.get(key), namedBefore);
    values.set(key, trimmed(value, { was, is: neededOf(value, named) }));
  }
  return withValues(after, values);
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
function neededOf(value: StoredValue | undefined, named: Named): Versions {
  if (value === undefined) return new Set();
  return new Set([value.current, lastVersion(value), ...(named.get(valueKey(value)) ?? [])]);
}

/**
 * A version that was never referenced keeps its body: a restore stores it before the service that
 * uses it.
 */
function trimmed(
  value: StoredValue,
  needed: Readonly<Record<"was" | "is", Versions>>,
): StoredValue {
  const versions = value.versions.flatMap((each, place, { length }) => {
    if (needed.is.has(each.version)) return each;
    if (place < length - maxVersionRecords) return [];
    const { body: _body, ...record } = each;
    return needed.was.has(each.version) ? record : each;
  });
  return { ...value, versions };
}

function namedBy({ services }: ClusterState): Named {
  const named = new Map<string, Set<number | undefined>>();
  for (const { spec, templates } of services.values()) {
    for (const reference of referencesOfService(spec, [...templates.values()])) {
      const key = valueKey(reference);
      named.set(key, (named.get(key) ?? new Set<number | undefined>()).add(reference.version));
    }
  }
  return named;
}
