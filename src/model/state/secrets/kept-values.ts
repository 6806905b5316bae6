import type { ClusterState } from "../cluster-state.ts";
import { referencesOfService } from "./value-uses.ts";
import { lastVersion, type StoredValue, type Values, valueKey } from "./values.ts";

/** So many of the newest versions are remembered by when they were made. */
const maxVersionRecords = 20;

/** By {@link valueKey}: the versions that some kept revision names. */
type Named = ReadonlyMap<string, Versions>;
type Versions = ReadonlySet<number | undefined>;

export function withValues(
  { values: _before, ...state }: ClusterState,
  values: Values,
): ClusterState {
  return values.size === 0 ? state : { ...state, values };
}

/** Forgets the versions that neither a task nor a rollback can need. */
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

/** The current version, those that revisions name, and the one that was staged last. */
function neededOf(value: StoredValue | undefined, named: Named): Versions {
  if (value === undefined) return new Set();
  return new Set([value.current, lastVersion(value), ...(named.get(valueKey(value)) ?? [])]);
}

/** What was never needed stays: an earlier version is restored before the service that names it. */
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
