// Garbage-collects unused versions of secrets, configs and registry credentials.

import { countIndex, deriveFromMap } from "../../../lib/map-index.ts";
import { diffMaps, editMap, withEntry, withoutKey } from "../../../lib/persistent-map.ts";
import { unmountedSecretsOf } from "../../spec/index.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { isOpen, listFormerSpecs, noReleases } from "../releases/release.ts";
import type { Release } from "../releases/release-record.ts";
import { protectedRecords } from "../volumes/declared-protection.ts";
import type { StorageRecord } from "../volumes/storage-record.ts";
import { serviceValueReferences, storageWithSecret } from "./stored-value-references.ts";
import {
  lastVersion,
  type StoredValue,
  type StoredValues,
  storedValueKey,
  type ValueReference,
} from "./stored-values.ts";

/** Number of recent versions whose metadata is kept. */
export const maxVersionRecords = 20;

/** The versions that retained revisions refer to, by {@link storedValueKey}, with reference counts. */
type References = ReadonlyMap<string, ReadonlyMap<number | undefined, number>>;
type Versions = ReadonlySet<number | undefined>;

/** Indexes the references of a map's values. `isSame` tells the changes that keep them. */
function indexReferences<Value>(
  list: (value: Value) => readonly ValueReference[],
  isSame: (before?: Value, after?: Value) => boolean = () => false,
) {
  return deriveFromMap<unknown, Value, References>(new Map(), (previous, changes) => {
    const references = editMap(previous);
    const count = (value: Value, delta: number) => {
      for (const reference of list(value)) {
        const [key, { version }] = [storedValueKey(reference), reference];
        const known = references.get(key) ?? new Map<number | undefined, number>();
        const total = (known.get(version) ?? 0) + delta;
        const versions = total > 0 ? withEntry(known, version, total) : withoutKey(known, version);
        if (versions.size > 0) references.set(key, versions);
        else references.delete(key);
      }
    };
    for (const { before, after } of changes) {
      if (isSame(before, after)) continue;
      if (after) count(after, 1);
      if (before) count(before, -1);
    }
    return references.finish();
  });
}

const serviceReferences = indexReferences<Service>(
  ({ spec, templates }) => serviceValueReferences(spec, [...templates.values()]),
  (before, after) =>
    before?.templates === after?.templates &&
    before?.spec.ingress === after?.spec.ingress &&
    before?.spec.volumes === after?.spec.volumes,
);

const referencesByRelease = new WeakMap<Release, readonly ValueReference[]>();

/** What a rollback needs besides the templates of existing services. */
const releaseReferences = indexReferences<readonly Release[]>((history) =>
  history.flatMap((release) =>
    referencesByRelease.getOrInsertComputed(release, () => [
      ...listFormerSpecs([release]).flatMap((spec) =>
        serviceValueReferences(spec, [spec.template]),
      ),
      // Templates keep the mounted versions for as long as a rollback can use them.
      ...(release.values ?? [])
        .filter(({ isCertificate }) => isCertificate || isOpen(release))
        .map((value) => ({ ...value, version: value.previous })),
      ...release.members.flatMap(({ previousSettings: old }) => {
        // Only a failure restores the settings of backups.
        const volumes = isOpen(release) ? old?.volumes : undefined;
        return old ? unmountedSecretsOf({ ingress: old.ingress, volumes }) : [];
      }),
    ]),
  ),
);

function referencesOf({ services, releases = noReleases }: ClusterState) {
  return { ofServices: serviceReferences(services), ofReleases: releaseReferences(releases) };
}

function listReferenced({ ofServices, ofReleases }: ReturnType<typeof referencesOf>, key: string) {
  return [...(ofServices.get(key)?.keys() ?? []), ...(ofReleases.get(key)?.keys() ?? [])];
}

/** The secrets that the backups of storage records need, by {@link storedValueKey}. */
const backupSecrets = countIndex(({ protection }: StorageRecord) =>
  protection?.backup ? [storedValueKey({ kind: "secret", name: protection.backup.secret })] : [],
);

export function withStoredValues(
  { values: _before, ...state }: ClusterState,
  values: StoredValues,
): ClusterState {
  return values.size === 0 ? state : { ...state, values };
}

/** Drops the versions that no task or rollback can need. */
export function pruneStoredValues(before: ClusterState, after: ClusterState): ClusterState {
  if (after.values === undefined) return after;
  const [referencesBefore, references] = [referencesOf(before), referencesOf(after)];
  const backupsBefore = backupSecrets(protectedRecords(before));
  const backups = backupSecrets(protectedRecords(after));
  const values = editMap(after.values);
  const changes = [
    ...diffMaps(before.values ?? new Map(), after.values),
    ...diffMaps(referencesBefore.ofServices, references.ofServices),
    ...diffMaps(referencesBefore.ofReleases, references.ofReleases),
    ...diffMaps(backupsBefore, backups),
  ];
  for (const { key } of changes) {
    const value = after.values.get(key);
    if (value === undefined) continue;
    const referencedBefore = listReferenced(referencesBefore, key);
    const referenced = listReferenced(references, key);
    const was = neededVersions(before.values?.get(key), referencedBefore);
    const wasUsed = referencedBefore.length > 0 || backupsBefore.has(key);
    const isUsed = referenced.length > 0 || backups.has(key);
    if (value.goesWithUsers && wasUsed && !isUsed && storageWithSecret(after, value).length === 0)
      values.delete(key);
    else values.set(key, pruneVersions(value, { was, is: neededVersions(value, referenced) }));
  }
  return withStoredValues(after, values.finish());
}

/** The current version, the last staged one, and those that revisions refer to. */
function neededVersions(
  value: StoredValue | undefined,
  referenced: readonly (number | undefined)[],
): Versions {
  return new Set(value ? [value.current, lastVersion(value), ...referenced] : []);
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
