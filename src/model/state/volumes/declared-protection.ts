// Finds the copies, snapshots and backups that were last declared for some storage.

import { filterIndex } from "../../../lib/map-index.ts";
import { oneOffOrigin, type ServiceSpec } from "../../spec/index.ts";
import {
  mergeProtection,
  pickProtection,
  protectionParts,
} from "../../spec/storage/merge-protection.ts";
import type { Protection } from "../../spec/storage/protection-spec.ts";
import { boundClaimOf, type PersistentVolume, volumesWithSource } from "../claims/claims.ts";
import { type ClusterState, compareText, type Service, serviceKeyOf } from "../cluster-state.ts";
import { recordsOf } from "../objects/stored-object.ts";
import { sameValue } from "../same-value.ts";
import { serviceStorageMounts } from "./storage-mounts.ts";
import type { StorageRecord, StorageRecords } from "./storage-record.ts";

/** The settings that an existing service or persistent volume has for some storage. */
type Declaration = {
  readonly name: string;
  readonly protection: Protection;
  /** Absent for a claim or persistent volume. */
  readonly spec?: ServiceSpec;
};

const noRecords: StorageRecords = new Map();
const recordsWithProtection = filterIndex<string, StorageRecord>(
  ({ protection }) => protection !== undefined,
);
const declaringServices = filterIndex(
  ({ spec }: Service) => !isOneOff(spec) && Object.values(spec.volumes ?? {}).some(pickProtection),
);
const declaringVolumes = filterIndex(
  ({ record }: PersistentVolume) => pickProtection(record) !== undefined,
);
const declarationCache = new WeakMap<ClusterState, ReadonlyMap<string, readonly Declaration[]>>();
const storageCache = new WeakMap<ClusterState, ReadonlyMap<string, Protection>>();

/**
 * The protection of a storage record, whether or not anything mounts it. Before the record exists,
 * it is what services and persistent volumes declare now.
 */
export function declaredProtection(state: ClusterState, name: string): Protection {
  const recorded = state.storage?.get(name)?.protection;
  return recorded ?? currentDeclaration(state, name) ?? {};
}

/** The {@link declaredProtection} of all storage that has any, by the name of its record. */
export function protectedStorage(state: ClusterState): ReadonlyMap<string, Protection> {
  return storageCache.getOrInsertComputed(state, () => {
    const volumes = declaringVolumes(recordsOf(state, "volume")).values();
    const names = new Set([
      ...protectedRecords(state).keys(),
      ...serviceDeclarations(state).keys(),
      ...volumes.map(({ record }) => record.mount.source),
    ]);
    return new Map([...names].sort().map((name) => [name, declaredProtection(state, name)]));
  });
}

export function protectedRecords({ storage = noRecords }: ClusterState): StorageRecords {
  return recordsWithProtection(storage);
}

export function declarationsOf(state: ClusterState, name: string): readonly Declaration[] {
  const ofVolumes = volumesWithSource(state, name).flatMap(({ record }) => {
    const protection = pickProtection(record);
    return protection ? { name, protection } : [];
  });
  const ofServices = serviceDeclarations(state).get(name) ?? [];
  return [...claimDeclarations(state, name), ...ofVolumes, ...ofServices];
}

/** Volumes with one host path share a record, and no claim decides for another namespace. */
function claimDeclarations(state: ClusterState, name: string): readonly Declaration[] {
  const claims = volumesWithSource(state, name).flatMap(
    (volume) => boundClaimOf(state, volume) ?? [],
  );
  if (new Set(claims.map(({ namespace }) => namespace)).size > 1) return [];
  return claims.flatMap(({ record: { coverage } }) =>
    coverage ? { name, protection: { coverage } } : [],
  );
}

export function currentDeclaration(state: ClusterState, name: string): Protection | undefined {
  return mergeProtection(declarationsOf(state, name).map(({ protection }) => protection));
}

/** The parts of a record's protection that have outlived the service or volume that set them. */
export function undeclaredProtection(state: ClusterState, name: string): Protection | undefined {
  const recorded = state.storage?.get(name)?.protection;
  if (recorded === undefined) return undefined;
  const declared = currentDeclaration(state, name);
  const parts = protectionParts.filter((part) => !sameValue(recorded[part], declared?.[part]));
  return pickProtection(Object.fromEntries(parts.map((part) => [part, recorded[part]])));
}

/** A one-off job borrows volumes, and has no say in their protection. */
export function isOneOff(spec: ServiceSpec): boolean {
  return spec.removedAtEnd === true || oneOffOrigin(spec) !== undefined;
}

function serviceDeclarations(state: ClusterState) {
  return declarationCache.getOrInsertComputed(state, () => {
    // The order of an index depends on a node's history, so `apply` must not rely on it.
    const services = [...declaringServices(state.services).values()].sort(oldestFirst);
    const declarations = services.flatMap(({ spec }) =>
      serviceStorageMounts(state, spec).flatMap((mount) => {
        const protection = pickProtection(spec.volumes?.[mount.spec?.source ?? ""]);
        return protection ? { name: mount.name, protection, spec } : [];
      }),
    );
    return Map.groupBy(declarations, ({ name }) => name);
  });
}

function oldestFirst(a: Service, b: Service): number {
  return a.createdAtMs - b.createdAtMs || compareText(serviceKeyOf(a.spec), serviceKeyOf(b.spec));
}
