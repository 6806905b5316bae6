// Queries over storage records: where a mount's data is, and whether a node may use it.

import { type NodeId, type ServiceKey, serviceKey } from "../../../lib/index.ts";
import { oneOffOrigin } from "../../spec/index.ts";
import type { ClusterState } from "../cluster-state.ts";
import { findUnmetConstraint } from "../constraints.ts";
import type { NodeReport, Observations } from "../observations.ts";
import { perNodeSlot, type StorageMount } from "./storage-mounts.ts";
import type { StorageLocation, StorageRecord, StorageRecords } from "./storage-record.ts";

const noRecords: StorageRecords = new Map();

export function storageOf(state: ClusterState): StorageRecords {
  return state.storage ?? noRecords;
}

/** The slot under which a record keeps the location for a mount. */
export function locationSlot(
  record: StorageRecord | undefined,
  { slot, binding }: StorageMount,
): number {
  return binding || (record?.isSingle && slot !== perNodeSlot) ? 1 : slot;
}

/** The value of {@link StorageLocation.volume} for a mount. */
export function locationVolume({ kind, binding }: StorageMount): string | undefined {
  return kind === "path" ? binding?.volume.name : undefined;
}

/**
 * The location that a mount is bound to. `nodeId` only matters for a global service. Host paths
 * are bound per service, because unrelated services use the same path on different nodes.
 */
export function findLocation(
  state: ClusterState,
  mount: StorageMount,
  nodeId?: NodeId,
): StorageLocation | undefined {
  const record = storageOf(state).get(mount.name);
  if (record === undefined || mount.isShared) return undefined;
  const slot = locationSlot(record, mount);
  return record.locations.find((location) => {
    if (location.slot !== slot || location.volume !== locationVolume(mount)) return false;
    if (mount.binding) return true;
    if (slot === perNodeSlot) return location.nodeId === nodeId;
    if (record.kind === "image") return mayMountAny(mount, location);
    return record.kind !== "path" || record.isSingle || location.users.includes(mount.service);
  });
}

/** Only a start shows whether an image declares a detached volume again, as after a rollback. */
function mayMountAny(
  { coveredTargets = [] }: StorageMount,
  { imageVolumes = [] }: StorageLocation,
) {
  return imageVolumes.some(
    ({ isDetached, target }) => !isDetached || !coveredTargets.includes(target),
  );
}

/**
 * The locations that placement must choose from. A service that is new to a host path joins its
 * other users where its constraints allow. It always follows a predecessor in its namespace, and a
 * one-off job or hook always follows its service.
 */
export function requiredLocations(
  state: ClusterState,
  mount: StorageMount,
  reportOf: (node: NodeId) => Parameters<typeof findUnmetConstraint>[1]["report"],
): readonly StorageLocation[] {
  const own = findLocation(state, mount);
  if (own !== undefined) return [own];
  const spec = state.services.get(mount.service)?.spec;
  const record = storageOf(state).get(mount.name);
  if (record?.kind !== "path" || spec === undefined || mount.isShared || mount.binding) return [];
  const origin = oneOffOrigin(spec);
  const ofOrigin =
    origin && findLocation(state, { ...mount, service: serviceKey(spec.namespace, origin) });
  if (ofOrigin) return [ofOrigin];
  const inSlot = record.locations.filter(({ slot, hasData }) => slot === mount.slot && hasData);
  const allowed = inSlot.filter(({ nodeId, nodeName }) => {
    const node = state.nodes.get(nodeId) ?? { ...removedNode, id: nodeId, name: nodeName };
    return findUnmetConstraint(spec, { node, report: reportOf(nodeId) }) === undefined;
  });
  const isInherited = ({ users }: StorageLocation) =>
    users.some((key) => key.startsWith(`${spec.namespace}/`)) &&
    !users.some((key) => state.services.has(key));
  const choices = [allowed.filter(isInherited), allowed, inSlot.filter(isInherited)];
  return choices.find((locations) => locations.length > 0) ?? [];
}

const removedNode = { address: "", labels: {}, eligibility: "active", admittedAtMs: 0 } as const;

/** The engine volumes, or the host path, that hold the data of a location. */
export function sourcesOf(name: string, location: StorageLocation): readonly string[] {
  const { source = name, imageVolumes } = location;
  if (imageVolumes === undefined) return source.includes("{{") ? [] : [source];
  return imageVolumes.filter(({ isDetached }) => !isDetached).map((volume) => volume.name);
}

/** The current name of a location's node, or its last one. */
export function locationNodeName(
  { nodes }: ClusterState,
  location: Pick<StorageLocation, "nodeId" | "nodeName">,
): string {
  return nodes.get(location.nodeId)?.name ?? location.nodeName;
}

/** The existing services among the users of a location. */
export function currentUsers(state: ClusterState, { users }: StorageLocation): ServiceKey[] {
  return users.filter((key) => state.services.has(key));
}

/** The member nodes to which replicas are bound by a volume. */
export function volumeLocationNodes(state: ClusterState, volume: string): ReadonlySet<NodeId> {
  const locations = storageOf(state).get(volume)?.locations ?? [];
  return new Set(
    locations
      .filter(({ slot, nodeId }) => slot !== perNodeSlot && state.nodes.has(nodeId))
      .map(({ nodeId }) => nodeId),
  );
}

/** A node's last reported probe of a volume or path. */
export function reportedProbe({ reports }: Observations, node: NodeId, name: string) {
  return findProbe(reports.get(node), name);
}

type Probes = NonNullable<NodeReport["volumes"]>;

const probesByName = new WeakMap<Probes, ReadonlyMap<string, Probes>>();

export function findProbe(report: NodeReport | undefined, name: string) {
  if (report?.volumes === undefined) return undefined;
  const index = probesByName.getOrInsertComputed(report.volumes, (probes) =>
    Map.groupBy(probes, (probe) => probe.name),
  );
  return index.get(name)?.[0];
}

/** Says why the data of a lost location cannot be used, as a clause. */
export function describeLoss(
  state: ClusterState,
  name: string,
  location: Pick<StorageLocation, "nodeId" | "nodeName" | "lost">,
): string {
  const [data, node] = [describeData(name), locationNodeName(state, location)];
  if (location.lost === "missing") return `${data} has disappeared from ${node}`;
  return location.lost === "restored"
    ? `${data} was on ${node} at the time of the backup, and is not confirmed in this cluster`
    : `${data} was on ${node}, which was removed`;
}

/** `the data of volume shop_db`, and likewise for the other kinds of storage name. */
export function describeData(name: string): string {
  if (name.startsWith("/")) return `the data in ${name}`;
  return name.includes("/")
    ? `the data in the anonymous volumes of ${name}`
    : `the data of volume ${name}`;
}

/** Why the records forbid a mount on a node, as a clause. `shareId` is the path's on that node. */
export function locationProblem(
  state: ClusterState,
  mount: StorageMount,
  nodeId: NodeId,
  shareId: string | undefined,
): string | undefined {
  const location = findLocation(state, mount, nodeId);
  if (location === undefined) return undefined;
  if (location.nodeId !== nodeId && isSharedWith(state, mount.name, location, shareId))
    return undefined;
  if (location.lost !== undefined) return describeLoss(state, mount.name, location);
  if (location.nodeId === nodeId) return undefined;
  return `${describeData(mount.name)} is on ${locationNodeName(state, location)}`;
}

/** Whether a node that reports this share id sees the files of a location, and may use them. */
export function isSharedWith(
  state: ClusterState,
  name: string,
  location: StorageLocation,
  shareId: string | undefined,
): boolean {
  return (
    shareId !== undefined && shareId === location.shareId && !storageOf(state).get(name)?.isSingle
  );
}
