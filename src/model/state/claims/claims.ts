// Looks up claims, the volumes that they are bound to, and their classes.

import { groupIndex } from "../../../lib/map-index.ts";
import { type ClusterState, compareText } from "../cluster-state.ts";
import {
  findObject,
  hasRecord,
  type ObjectWith,
  objectKey,
  recordsOf,
  type StoredObject,
} from "../objects/stored-object.ts";

export type Claim = ObjectWith<"claim">;
export type PersistentVolume = ObjectWith<"volume">;

export const claimKind = "PersistentVolumeClaim";
export const volumeKind = "PersistentVolume";
/** Provisions local volumes and retains them. It is the default unless a stored class is. */
export const builtInClass = "skein-local";
/**
 * The built-in class also stands in for these, unless they are created. They are what kind, k3s,
 * minikube, Docker Desktop, MicroK8s and OpenEBS call one node's disk, or what charts ask for when
 * any disk will do.
 */
export const localClassNames: ReadonlySet<string> = new Set([
  builtInClass,
  "standard",
  "default",
  "local",
  "local-path",
  "local-storage",
  "local-hostpath",
  "hostpath",
  "microk8s-hostpath",
  "openebs-hostpath",
  "csi-hostpath-sc",
]);

/** Bounds the work of one log entry. Further slots wait for claims that are created by hand. */
export const maxClaimsPerSet = 1_000;

export function oldestFirst(a: StoredObject, b: StoredObject): number {
  return a.createdAtMs - b.createdAtMs || compareText(objectKey(a), objectKey(b));
}

function indexVolumes(keyOf: (record: PersistentVolume["record"]) => string | undefined) {
  const index = groupIndex(
    ({ record }: PersistentVolume) => [keyOf(record)].filter((key) => key !== undefined),
    oldestFirst,
  );
  return (state: ClusterState, key: string) => index(recordsOf(state, "volume")).get(key) ?? [];
}

/** By engine volume or host path. Several volumes may have one path, each on its own node. */
export const volumesWithSource = indexVolumes(({ mount }) => mount.source);
export const staticVolumesOfClass = indexVolumes(({ provisioner, className }) =>
  provisioner ? undefined : className,
);
const volumesByClaim = indexVolumes(({ claim }) => claim && `${claim.namespace}/${claim.name}`);

export function findClaim(state: ClusterState, namespace: string, name: string): Claim | undefined {
  const object = findObject(state, { kind: claimKind, namespace, name });
  return hasRecord(object, "claim") ? object : undefined;
}

export function findPersistentVolume(
  state: ClusterState,
  name: string,
): PersistentVolume | undefined {
  const object = findObject(state, { kind: volumeKind, namespace: "", name });
  return hasRecord(object, "volume") ? object : undefined;
}

export function boundVolumeOf(state: ClusterState, { namespace, name, uid }: Claim) {
  return volumesByClaim(state, `${namespace}/${name}`).find(
    ({ record }) => record.claim?.uid === uid && !record.isReleased,
  );
}

export function boundClaimOf(state: ClusterState, { record }: PersistentVolume): Claim | undefined {
  const claim = record.claim && findClaim(state, record.claim.namespace, record.claim.name);
  return claim?.uid === record.claim?.uid && !record.isReleased ? claim : undefined;
}

/** A bound claim keeps its class when the default changes. */
export function classOfClaim(state: ClusterState, claim: Claim): string {
  return (
    claim.record.className ?? boundVolumeOf(state, claim)?.record.className ?? defaultClassOf(state)
  );
}

/** Of several default classes, the newest counts. */
export function defaultClassOf(state: ClusterState): string {
  const defaults = [...recordsOf(state, "storage-class").values()].filter(
    ({ record }) => record.isDefault,
  );
  return defaults.sort(oldestFirst).at(-1)?.name ?? builtInClass;
}

export function findClass(state: ClusterState, name: string) {
  const object = findObject(state, { kind: "StorageClass", namespace: "", name });
  return hasRecord(object, "storage-class") ? object.record : undefined;
}

/** Whether a volume was provisioned but cannot have data yet, so that it may be discarded. */
export function isProvisional(state: ClusterState, { record }: PersistentVolume): boolean {
  const { provisioner, usedOn, mount } = record;
  return (
    provisioner !== undefined &&
    usedOn === undefined &&
    !state.storage?.get(mount.source)?.locations.length &&
    !state.volumeLocks?.some(({ volumes }) => volumes.includes(mount.source))
  );
}

export function awaitsErasure({ record }: PersistentVolume): boolean {
  return record.isReleased === true && record.deletesData === true;
}

/** Names the object that keeps an engine volume from being deleted: `claim shop/data`. */
export function findVolumeHolder(state: ClusterState, source: string): string | undefined {
  const volume = volumesWithSource(state, source).find(({ record }) => !record.isReleased);
  const claim = volume && boundClaimOf(state, volume);
  return claim
    ? `claim ${claim.namespace}/${claim.name}`
    : volume && `persistent volume ${volume.name}`;
}
