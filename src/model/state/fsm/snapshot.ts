// Encodes and decodes Raft snapshots of the cluster state as MessagePack.

import type { NodeId, ServiceKey } from "../../../lib/index.ts";
import { persistentMap } from "../../../lib/persistent-map.ts";
import type { Steps } from "../../../lib/steps.ts";
import { type Ownership, resourceKey } from "../admission/resource.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import type { HttpsState } from "../https.ts";
import type { Limits } from "../limits/limits.ts";
import type { AddressTable } from "../network/address-table.ts";
import type { PodEdits } from "../objects/pod-edits.ts";
import { objectKey, type StoredObject } from "../objects/stored-object.ts";
import type { Releases } from "../releases/release-record.ts";
import type { VolumeGroup } from "../replication/volume-group.ts";
import type { StoredValues } from "../secrets/stored-values.ts";
import type { ReadPaths, StorageRecords } from "../volumes/storage-record.ts";
import { clusterVersionOf, maxClusterVersion } from "./cluster-version.ts";
import { packChunks, packr } from "./pack-chunks.ts";
import type { StoredDigest } from "./state-digest.ts";

/** Encoding this much takes a few milliseconds. */
const stepBytes = 256 * 2 ** 10;

type Entries<M> =
  M extends ReadonlyMap<infer Key, infer Value> ? readonly (readonly [Key, Value])[] : never;

/** Maps are stored as entry lists, since plain MessagePack maps decode with string keys only. */
type StoredService = Omit<Service, "templates"> & {
  readonly templates: Entries<Service["templates"]>;
};

type StoredState = {
  /**
   * The cluster version. A daemon that does not support it can neither read the whole state nor
   * apply later entries.
   */
  readonly formatVersion: number;
  readonly index: number;
  readonly clusterId: string;
  readonly name?: string;
  readonly nodes: Entries<ClusterState["nodes"]>;
  readonly services: readonly (readonly [ServiceKey, StoredService])[];
  readonly tasks: Entries<ClusterState["tasks"]>;
  readonly tokens: Entries<ClusterState["tokens"]>;
  /** Absent in snapshots that predate node removal. */
  readonly removedNodes?: readonly NodeId[];
  readonly limits?: Limits;
  readonly maxVoters?: number;
  /** Absent in snapshots that predate volume tracking. */
  readonly volumeHomes?: Entries<ClusterState["volumeHomes"]>;
  readonly storage?: Entries<StorageRecords>;
  readonly readPaths?: Entries<ReadPaths>;
  readonly volumeLocks?: ClusterState["volumeLocks"];
  readonly restores?: ClusterState["restores"];
  readonly replacedData?: ClusterState["replacedData"];
  readonly restorePoints?: ClusterState["restorePoints"];
  readonly volumeGroups?: readonly VolumeGroup[];
  readonly alerts?: ClusterState["alerts"];
  readonly expiredJobs?: ClusterState["expiredJobs"];
  readonly automations?: ClusterState["automations"];
  readonly clusterBackup?: ClusterState["clusterBackup"];
  /** Absent if no namespace has a quota. */
  readonly quotas?: Entries<ClusterState["quotas"]>;
  readonly addresses?: Omit<AddressTable, "services"> & {
    readonly services: Entries<AddressTable["services"]>;
  };
  readonly values?: Entries<StoredValues>;
  readonly https?: Omit<HttpsState, "hosts"> & { readonly hosts: Entries<HttpsState["hosts"]> };
  readonly owners?: readonly Ownership[];
  readonly restrictedNamespaces?: readonly string[];
  readonly revocations?: ClusterState["revocations"];
  readonly objects?: readonly StoredObject[];
  readonly podEdits?: Entries<PodEdits>;
  readonly releases?: Entries<Releases>;
  readonly keyring?: ClusterState["keyring"];
  readonly keyHolders?: ClusterState["keyHolders"];
  /** Absent in the encoding that is hashed, and in snapshots that predate digests. */
  readonly digest?: StoredDigest;
};

/** Serializes the whole replicated state. */
export function encodeState(state: ClusterState, digest?: StoredDigest): Uint8Array {
  return packr.pack(toStoredState(state, digest));
}

/** Yields the bytes of {@link encodeState} in small chunks, each encoded when it is requested. */
export function encodeStateChunks(
  state: ClusterState,
  digest?: StoredDigest,
): Iterable<Uint8Array> {
  return packChunks(toStoredState(state, digest));
}

/** Returns the bytes of {@link encodeState} in parts. A small state takes one step. */
export function* encodeStateInSteps(
  state: ClusterState,
  digest?: StoredDigest,
): Steps<readonly Uint8Array[]> {
  const parts: Uint8Array[] = [];
  let chunks: Uint8Array[] = [];
  let bytes = 0;
  for (const chunk of encodeStateChunks(state, digest)) {
    chunks.push(chunk);
    bytes += chunk.byteLength;
    if (bytes < stepBytes) continue;
    parts.push(Buffer.concat(chunks));
    chunks = [];
    bytes = 0;
    yield;
  }
  return [...parts, ...chunks];
}

function toStoredState(state: ClusterState, digest: StoredDigest | undefined): StoredState {
  return {
    formatVersion: clusterVersionOf(state),
    index: state.index,
    clusterId: state.clusterId,
    ...(state.name !== undefined && { name: state.name }),
    nodes: [...state.nodes],
    services: [...state.services].map(([key, service]) => [
      key,
      { ...service, templates: [...service.templates] },
    ]),
    tasks: [...state.tasks],
    tokens: [...state.tokens],
    removedNodes: [...state.removedNodes],
    ...(state.maxVoters === undefined ? {} : { maxVoters: state.maxVoters }),
    volumeHomes: [...state.volumeHomes],
    ...(state.storage && { storage: [...state.storage] }),
    ...(state.readPaths && { readPaths: [...state.readPaths] }),
    ...(state.volumeLocks && { volumeLocks: state.volumeLocks }),
    ...(state.restores && { restores: state.restores }),
    ...(state.replacedData && { replacedData: state.replacedData }),
    ...(state.restorePoints && { restorePoints: state.restorePoints }),
    ...(state.volumeGroups && { volumeGroups: [...state.volumeGroups.values()] }),
    ...(state.alerts && { alerts: state.alerts }),
    ...(state.expiredJobs && { expiredJobs: state.expiredJobs }),
    ...(state.automations && { automations: state.automations }),
    ...(state.clusterBackup && { clusterBackup: state.clusterBackup }),
    ...(state.quotas.size === 0 ? {} : { quotas: [...state.quotas] }),
    ...(state.addresses && {
      addresses: { ...state.addresses, services: [...state.addresses.services] },
    }),
    ...(state.limits && { limits: state.limits }),
    ...(state.values && { values: [...state.values] }),
    ...(state.https && { https: { ...state.https, hosts: [...state.https.hosts] } }),
    ...(state.restrictedNamespaces && { restrictedNamespaces: state.restrictedNamespaces }),
    ...(state.revocations && { revocations: state.revocations }),
    ...(state.owners && { owners: [...state.owners.values()] }),
    ...(state.objects && { objects: [...state.objects.values()] }),
    ...(state.keyring && { keyring: state.keyring }),
    ...(state.keyHolders && { keyHolders: state.keyHolders }),
    ...(state.podEdits && { podEdits: [...state.podEdits] }),
    ...(state.releases && { releases: [...state.releases] }),
    ...(digest === undefined ? {} : { digest }),
  };
}

/**
 * Decodes the output of {@link encodeState} without validation. The bytes come from the local disk,
 * with a checksum, or from the leader over an authenticated channel.
 * @throws Error if a newer daemon wrote them.
 */
export function decodeState(bytes: Uint8Array): {
  readonly state: ClusterState;
  readonly digest: StoredDigest | undefined;
} {
  const stored = packr.unpack(bytes) as StoredState;
  const rules = stored.formatVersion;
  if (rules > maxClusterVersion) {
    throw new Error(
      `The snapshot has format ${rules}, but this daemon reads only up to ${maxClusterVersion}. Upgrade it.`,
    );
  }
  const state = {
    index: stored.index,
    clusterId: stored.clusterId,
    ...(stored.name !== undefined && { name: stored.name }),
    nodes: persistentMap(stored.nodes),
    services: persistentMap(
      stored.services.map(([key, service]) => [
        key,
        { ...service, templates: new Map(service.templates) },
      ]),
    ),
    tasks: persistentMap(stored.tasks),
    tokens: new Map(stored.tokens),
    removedNodes: new Set(stored.removedNodes ?? []),
    ...(stored.maxVoters === undefined ? {} : { maxVoters: stored.maxVoters }),
    volumeHomes: new Map(stored.volumeHomes ?? []),
    ...(stored.storage && { storage: persistentMap(stored.storage) }),
    ...(stored.readPaths && { readPaths: persistentMap(stored.readPaths) }),
    ...(stored.volumeLocks && { volumeLocks: stored.volumeLocks }),
    ...(stored.restores && { restores: stored.restores }),
    ...(stored.replacedData && { replacedData: stored.replacedData }),
    ...(stored.restorePoints && { restorePoints: stored.restorePoints }),
    ...(stored.volumeGroups && {
      volumeGroups: persistentMap(stored.volumeGroups.map((each) => [each.id, each])),
    }),
    ...(stored.alerts && { alerts: stored.alerts }),
    ...(stored.expiredJobs && { expiredJobs: stored.expiredJobs }),
    ...(stored.automations && { automations: stored.automations }),
    ...(stored.clusterBackup && { clusterBackup: stored.clusterBackup }),
    quotas: new Map(stored.quotas ?? []),
    ...(rules === clusterVersionOf({}) ? {} : { rules }),
    ...(stored.restrictedNamespaces && { restrictedNamespaces: stored.restrictedNamespaces }),
    ...(stored.revocations && { revocations: stored.revocations }),
    ...(stored.owners && {
      owners: persistentMap(stored.owners.map((each) => [resourceKey(each), each])),
    }),
    ...(stored.objects && {
      objects: persistentMap(stored.objects.map((each) => [objectKey(each), each])),
    }),
    ...(stored.keyring && { keyring: stored.keyring }),
    ...(stored.keyHolders && { keyHolders: stored.keyHolders }),
    ...(stored.podEdits && { podEdits: persistentMap(stored.podEdits) }),
    ...(stored.releases && { releases: persistentMap(stored.releases) }),
    ...(stored.limits && { limits: stored.limits }),
    ...(stored.values && { values: persistentMap(stored.values) }),
    ...(stored.https && { https: { ...stored.https, hosts: new Map(stored.https.hosts) } }),
    ...(stored.addresses && {
      addresses: { ...stored.addresses, services: persistentMap(stored.addresses.services) },
    }),
  };
  return { state, digest: stored.digest };
}
