// Binds claims to existing volumes, or provisions volumes for them.

import { withEntry, withoutKey } from "../../../lib/persistent-map.ts";
import { deriveUuid, hashText } from "../../../lib/text-hash.ts";
import { storageKind } from "../../spec/index.ts";
import { matchesSelector } from "../../spec/pods/label-selector.ts";
import type { ClusterState } from "../cluster-state.ts";
import { withObject, withoutObject } from "../objects/edit-objects.ts";
import { recordsOf } from "../objects/stored-object.ts";
import { storageOf } from "../volumes/storage.ts";
import { withRequestedSize } from "./claim-size.ts";
import {
  awaitsErasure,
  boundVolumeOf,
  builtInClass,
  type Claim,
  defaultClassOf,
  findClass,
  findPersistentVolume,
  isProvisional,
  localClassNames,
  oldestFirst,
  type PersistentVolume,
  staticVolumesOfClass,
  volumeKind,
  volumesWithSource,
} from "./claims.ts";

/**
 * Binds every claim that can be bound. One whose volume is provisional is bound again, so the order
 * in which claims, volumes and classes arrive does not matter.
 */
export function bindClaims(state: ClusterState): ClusterState {
  const open = [...recordsOf(state, "claim").values()].filter((claim) => {
    const volume = boundVolumeOf(state, claim);
    return claim.deletedAtMs === undefined && (!volume || isProvisional(state, volume));
  });
  const free = new Set(
    [...recordsOf(state, "volume").values()]
      .filter(({ record }) => record.claim?.uid === undefined || record.isReleased)
      .sort(
        (a, b) =>
          Number(!a.record.claim) - Number(!b.record.claim) ||
          a.record.bytes - b.record.bytes ||
          oldestFirst(a, b),
      ),
  );
  // A claim that names its volume has no other choice.
  open.sort(
    (a, b) => Number(!a.record.volumeName) - Number(!b.record.volumeName) || oldestFirst(a, b),
  );
  let next = state;
  for (const claim of open) {
    const current = boundVolumeOf(next, claim);
    const match = free.values().find((volume) => findMismatch(state, claim, volume) === undefined);
    const isFinal = current?.record.provisioner === "class" || hasNoStoredClass(state, claim);
    if (current && !match && isFinal) continue;
    if (current) next = discardVolume(next, current);
    if (match) free.delete(match);
    const volume = match ?? provision(next, claim);
    if (volume) next = bind(next, claim, volume);
  }
  return next;
}

/** Why a claim has no volume, as a clause with the remedy. */
export function explainUnbound(state: ClusterState, claim: Claim): string {
  const { volumeName } = claim.record;
  const className = classNameOf(state, claim);
  const volume = volumeName
    ? findPersistentVolume(state, volumeName)
    : staticVolumesOfClass(state, className).at(-1);
  const mismatch = volume && findMismatch(state, claim, volume);
  if (volume && mismatch) return `the PersistentVolume ${volume.name} ${mismatch}`;
  if (!volumeName && isClassMissing(state, className)) return describeMissingClass(className);
  return volumeName
    ? `the PersistentVolume ${volumeName} does not exist. Create it`
    : `no PersistentVolume has the class "${className}". Create one`;
}

/** Removes a volume without data, and its storage record if that says nothing else. */
export function discardVolume(state: ClusterState, volume: PersistentVolume): ClusterState {
  const { source } = volume.record.mount;
  const record = state.storage?.get(source);
  const isBlank = record?.locations.length === 0 && !record.hasOutdatedCopies;
  const next = withoutObject(state, volume);
  return isBlank ? { ...next, storage: withoutKey(storageOf(state), source) } : next;
}

function classNameOf(state: ClusterState, { record }: Claim): string {
  return record.className ?? defaultClassOf(state);
}

/** Whether claims of this class wait for it. Its name may promise more than one node's disk. */
export function isClassMissing(state: ClusterState, name: string): boolean {
  if (name === "" || localClassNames.has(name)) return false;
  return findClass(state, name) === undefined && staticVolumesOfClass(state, name).length === 0;
}

export function describeMissingClass(name: string): string {
  return `the StorageClass ${name} does not exist. Create it, with the provisioner skein/local for one node's disk or skein/nfs for a file server, or create a PersistentVolume of that class`;
}

/** Whether neither a stored class nor a static volume defines the claim's class. */
function hasNoStoredClass(state: ClusterState, claim: Claim): boolean {
  const name = classNameOf(state, claim);
  if (name === "" || findClass(state, name) !== undefined) return false;
  return name === builtInClass || staticVolumesOfClass(state, name).length === 0;
}

/** Why a claim cannot have a volume. Continues a sentence that begins with the volume. */
function findMismatch(
  state: ClusterState,
  claim: Claim,
  volume: PersistentVolume,
): string | undefined {
  const [request, offer] = [claim.record, volume.record];
  if (volume.deletedAtMs !== undefined || awaitsErasure(volume)) return "is being deleted";
  const holder = offer.claim;
  const isSameNamespace = holder?.namespace === claim.namespace;
  const isReserved =
    isSameNamespace && holder.name === claim.name && (holder.uid ?? claim.uid) === claim.uid;
  const isNamed = request.volumeName === volume.name;
  const isReclaimed = isNamed && isSameNamespace && offer.isReleased && offer.provisioner;
  if (request.volumeName && !isNamed) return "is not the one that it names";
  if (!isReserved && !isReclaimed) {
    if (offer.isReleased) return "has the data of a deleted claim. To use it, remove its claimRef";
    if (holder) return "belongs to another claim. Create another";
    if (!request.isTrusted) return "is not reserved for it. Ask an admin to set its claimRef";
  }
  if (offer.bytes < request.bytes) return "is too small. Raise its capacity";
  const mode = request.accessModes.find((each) => !offer.accessModes.includes(each));
  if (mode) return `lacks the access mode ${mode}. Add it`;
  if (isReserved || isNamed) return undefined;
  if (offer.provisioner) return "has the data of a deleted claim. To use it, set volumeName";
  if (offer.className !== classNameOf(state, claim)) return "has another class";
  return matchesSelector(request.selector ?? [], volume.labels)
    ? undefined
    : "does not match its selector. Label it";
}

function sourcePrefixOf({ namespace, name }: Pick<Claim, "namespace" | "name">): string {
  return `${namespace}_${name.slice(0, 100)}-`;
}

/** Whether an engine volume has a name that a claim of this name gets, whatever its uid. */
export function isProvisionedFor(
  claim: Pick<Claim, "namespace" | "name">,
  source: string,
): boolean {
  const prefix = sourcePrefixOf(claim);
  return source.startsWith(prefix) && /^[\da-f]{12}$/.test(source.slice(prefix.length));
}

function provision(state: ClusterState, claim: Claim): PersistentVolume | undefined {
  const { volumeName, selector, bytes, accessModes } = claim.record;
  const className = classNameOf(state, claim);
  const { provisions, nodes, deletesData, replication, backup, coverage } =
    findClass(state, className) ?? {};
  const usesBuiltInClass = hasNoStoredClass(state, claim) && !isClassMissing(state, className);
  if (volumeName || selector || !(provisions || usesBuiltInClass)) return undefined;
  const name = `pvc-${claim.uid}`;
  // The prefix gives the namespace its ownership. The uid keeps a later claim from the data.
  const source = sourcePrefixOf(claim) + hashText(claim.uid, 12);
  if (findPersistentVolume(state, name) || volumesWithSource(state, source).length > 0)
    return undefined;
  const server = storageKind(provisions?.driver) === "server" ? provisions?.driver : undefined;
  const directory = server && {
    driver: {
      ...server,
      options: { ...server.options, device: `${server.options["device"]}/${source}` },
    },
  };
  return {
    kind: volumeKind,
    namespace: "",
    name,
    uid: deriveUuid(`${name}@${state.index}`),
    version: state.index,
    generation: 0,
    createdAtMs: claim.createdAtMs,
    labels: {},
    owners: [],
    hasFinalizers: false,
    body: "",
    record: {
      type: "volume",
      bytes,
      accessModes,
      className,
      mount: { kind: "volume", source, readOnly: false, ...provisions, ...directory },
      provisioner: provisions ? "class" : "built-in",
      ...(server && { ignoresFsGroup: true }),
      ...(nodes && { nodes }),
      ...(deletesData && { deletesData }),
      ...(replication && { replication: withRequestedSize(replication, bytes) }),
      ...(backup && { backup }),
      ...(coverage && { coverage }),
    },
  };
}

function bind(
  state: ClusterState,
  { namespace, name, uid }: Claim,
  volume: PersistentVolume,
): ClusterState {
  const { isReleased: _released, ...record } = volume.record;
  const bound = withObject(state, {
    ...volume,
    record: { ...record, claim: { namespace, name, uid } },
  });
  const { kind, source } = record.mount;
  if (kind === "bind") return bound;
  // The namespace of an earlier claim loses its access to the engine volume.
  const known = state.storage?.get(source) ?? ({ kind, isSingle: true, locations: [] } as const);
  // Not `withRecords`, which scans a full table each time. The object limit bounds these records.
  return { ...bound, storage: withEntry(storageOf(state), source, { ...known, namespace }) };
}
