// Decides which storage the replicas of a service share, as they do under Compose, on one node.

import { type NodeId, type ServiceKey, serviceKey } from "../../../lib/index.ts";
import { awaitedJobsOf, runsPerNode, type ServiceSpec } from "../../spec/index.ts";
import { type ClusterState, serviceKeyOf } from "../cluster-state.ts";
import { staticHostPorts } from "../held-resources.ts";
import { storageOf } from "./storage.ts";
import {
  namedStorageWithoutClaims,
  perNodeSlot,
  type StorageMount,
  slotCount,
} from "./storage-mounts.ts";
import type { StorageLocation } from "./storage-record.ts";
import { usesOfVolume } from "./volume-uses.ts";

/** A replica's mount, with the jobs that its service awaits and that write to the same storage. */
export type ReplicaMount = {
  readonly spec: ServiceSpec;
  readonly mount: StorageMount;
  readonly preparedBy: readonly ServiceSpec[];
};

export function toReplicaMount(
  spec: ServiceSpec,
  mount: StorageMount,
  findSpec: (key: ServiceKey) => ServiceSpec | undefined,
): ReplicaMount {
  const jobs = awaitedJobsOf(spec).flatMap(
    (job) => findSpec(serviceKey(spec.namespace, job)) ?? [],
  );
  const preparedBy = jobs.filter((job) =>
    namedStorageWithoutClaims(job, job.template, 1).some(
      ({ name, isWritten }) => name === mount.name && isWritten,
    ),
  );
  return { spec, mount, preparedBy };
}

/**
 * Whether new replicas run where the others have this storage, provided that something writes to
 * it. That holds for a named volume, a synced path or host path that they may write to, and any
 * local storage that a job prepares.
 */
export function isSharedByReplicas({ spec, mount, preparedBy }: ReplicaMount): boolean {
  if (mount.isShared || mount.name.includes("{{") || mustSpanNodes(spec)) return false;
  if (preparedBy.length > 0) return true;
  if (mount.isRoaming) return slotCount(spec) > 1;
  if (mount.kind !== "path") return true;
  // Kubernetes defines a `hostPath` as each node's own.
  return mount.isWritten && slotCount(spec) > 1 && spec.template.sandbox === undefined;
}

export function hasWriter(state: ClusterState, { mount, preparedBy }: ReplicaMount): boolean {
  if (mount.isWritten || preparedBy.length > 0) return true;
  return usesOfVolume(state, mount.name).some((use) => !use.mount.readOnly);
}

/** Whether the spec itself rules out that all replicas run on one node. */
export function mustSpanNodes(spec: ServiceSpec): boolean {
  const { mode, placement } = spec;
  if (runsPerNode(mode)) return true;
  if (slotCount(spec) === 1) return false;
  return holdsHostPorts(spec) || slotCount(spec) > (placement.maxReplicasPerNode ?? Infinity);
}

export function holdsHostPorts({ template }: ServiceSpec): boolean {
  return template.networkMode === "host" || staticHostPorts(template).length > 0;
}

/** The locations of the storage in any slot. Those of a host path may belong to other services. */
export function listReplicaLocations(
  state: ClusterState,
  { spec, mount, preparedBy }: ReplicaMount,
): readonly StorageLocation[] {
  const own = [spec, ...preparedBy].map(serviceKeyOf);
  const { locations = [] } = storageOf(state).get(mount.name) ?? {};
  return locations.filter(
    ({ slot, users }) =>
      slot !== perNodeSlot && (mount.kind !== "path" || own.some((key) => users.includes(key))),
  );
}

export function nodesOfLocations(locations: readonly StorageLocation[]): ReadonlySet<NodeId> {
  return new Set(locations.map(({ nodeId }) => nodeId));
}
