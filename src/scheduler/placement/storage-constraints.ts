import type { NodeId } from "../../lib/index.ts";
import { mountsOf, type ServiceSpec, type TaskTemplate } from "../../model/spec/index.ts";
import { findRehearsalHold, isRehearsal } from "../../model/state/backups/rehearsal.ts";
import { claimMounts } from "../../model/state/claims/claim-mounts.ts";
import {
  claimedStorage,
  describeLoss,
  expandVolumeName,
  findLocation,
  findUnmetConstraint,
  hostPathsOf,
  isSharedWith,
  mayMatchVolume,
  namedStorageWithoutClaims,
  replicaStorage,
  requiredLocations,
  type StorageLocation,
  type StorageMount,
  serviceKeyOf,
  storageWithoutClaims,
} from "../../model/state/index.ts";
import { isDrainedFromPrimary } from "../../model/state/replication/evacuation.ts";
import { groupOfVolume } from "../../model/state/replication/groups.ts";
import { findPinnedStorage } from "../../model/state/replication/standby-rules.ts";
import {
  hasWriter,
  isSharedByReplicas,
  listReplicaLocations,
  nodesOfLocations,
  toReplicaMount,
} from "../../model/state/volumes/replica-sharing.ts";
import type { NodeInfo, SchedulerView } from "../scheduler-view.ts";
import { awaitSoleUse, claimConstraints } from "./claim-constraints.ts";
import type { NodeUsages } from "./node-usage.ts";
import type { PlacementRequest } from "./placement-request.ts";
import { poolConstraints } from "./pool-constraints.ts";
import { awaitPreviousWriters } from "./previous-writers.ts";
import { requireReadFiles, requireReadFilesOn } from "./read-path-constraints.ts";
import { findStorageSharers, findVolumeSharers } from "./shared-volumes.ts";
import {
  findPath,
  findVolume,
  listNodesWithSameFiles,
  listUsableNodes,
  pinToData,
  probeOf,
  requireExternalVolume,
  type StorageConstraint,
} from "./storage-search.ts";
import { volumeSourceConstraints } from "./volume-sources.ts";

/** The restrictions that storage puts on the node of a task. All mounts are judged together. */
export function storageConstraints(
  view: SchedulerView,
  usages: NodeUsages,
  request: PlacementRequest,
): readonly StorageConstraint[] {
  const { service, template, slot, only, siblings } = request;
  const exclusions = [
    ...awaitResume(view, request),
    ...lockConstraints(view, request),
    ...awaitSoleUse(view, usages, request),
    ...awaitPreviousWriters(view, usages, request),
    ...volumeSourceConstraints(view, request),
  ];
  if (only !== undefined) {
    const unusable = storageWithoutClaims(view.storageState, service.spec, template, slot).flatMap(
      (mount) => {
        const location = findLocation(view.state, mount, only);
        if (location?.lost) return [recordedConstraint(view, mount, [location])];
        if (location !== undefined) return [];
        return [
          ...requireExternalVolume(view, service.spec, mount, only),
          ...requireReadFilesOn(view, mount, only),
        ];
      },
    );
    return [
      ...exclusions,
      ...unusable,
      ...locateClaims(view, usages, { ...request, spec: service.spec }),
    ];
  }
  const own = locateMounts(view, usages, { spec: service.spec, template, slot, siblings });
  if (own.some(({ volume }) => volume !== undefined))
    return [...exclusions, ...own, ...followReplicas(view, usages, request, own)];
  // The first user of a volume chooses for all that share it, so it waits for their probes too.
  const searches = sharerConstraints(view, usages, request).filter(
    ({ wait }) => wait === "locating_storage",
  );
  const known = [...own, ...followSharers(view, usages, request, own)];
  return [...exclusions, ...known, ...searches, ...followReplicas(view, usages, request, known)];
}

/**
 * Keeps a new replica on the node where the others share their storage, even if that node is
 * unavailable. Storage that is already split stays so, and the replica's own data comes first.
 */
function followReplicas(
  view: SchedulerView,
  usages: NodeUsages,
  { service: { spec }, template, slot, siblings }: PlacementRequest,
  known: readonly StorageConstraint[],
): StorageConstraint[] {
  const { state } = view;
  const pins: StorageConstraint[] = [];
  for (const mount of namedStorageWithoutClaims(spec, template, slot)) {
    if (usages.locationOf(mount) !== undefined) continue;
    const replicaMount = toReplicaMount(spec, mount, (key) => state.services.get(key)?.spec);
    const locations = listReplicaLocations(state, replicaMount);
    const isRecorded = locations.length > 0;
    // These have no claimants: a host path is bound per service, and roaming files once written.
    const followsSiblings = !isRecorded && (mount.kind === "path" || mount.isRoaming);
    const [node, ...others] = new Set([
      ...nodesOfLocations(locations),
      ...usages.claimantsOf(mount),
      ...(followsSiblings ? listUsableNodes(view, siblings) : []),
    ]);
    if (node === undefined || !isSharedByReplicas(replicaMount)) continue;
    const holders = listNodesWithSameFiles(view, mount, node);
    if (others.some((other) => !holders.includes(other))) continue;
    // What awaits the operator blocks the other replicas too, and is no reason to leave them.
    const isExcluded = [...known, ...pins].some(
      ({ nodes, decision }) => !decision && nodes.length > 0 && !nodes.includes(node),
    );
    if (!hasWriter(state, replicaMount) || isExcluded) continue;
    pins.push(
      isRecorded
        ? recordedConstraint(view, mount, locations)
        : pinToData(view, mount.name, holders),
    );
  }
  return pins;
}

/**
 * Keeps new storage with the data that its other users already have, even if that node is
 * unavailable: a service with data on two nodes can never start. Does not apply if no node could
 * suit them all, since waiting would not help.
 */
function followSharers(
  view: SchedulerView,
  usages: NodeUsages,
  request: PlacementRequest,
  own: readonly StorageConstraint[],
): StorageConstraint[] {
  const { service, slot, siblings } = request;
  const pins = findStorageSharers(view.state, request).flatMap((spec) =>
    locateMounts(view, usages, { spec, template: spec.template, slot, siblings })
      .filter(({ volume }) => volume !== undefined)
      .map(({ nodes, why }) => ({
        nodes,
        why: `it shares storage with ${serviceKeyOf(spec)}, and ${why}`,
      })),
  );
  if (pins.length === 0) return [];
  const all = [...own, ...pins];
  const suitsAll = (candidate: NodeInfo) =>
    all.every(({ nodes }) => nodes.includes(candidate.node.id)) &&
    findUnmetConstraint(service.spec, candidate) === undefined;
  return view.nodesInOrder.some(suitsAll) ? pins : [];
}

/** The constraints of the services that must follow this task because they share a volume. */
export function sharerConstraints(
  view: SchedulerView,
  usages: NodeUsages,
  request: PlacementRequest,
) {
  const { slot, siblings } = request;
  return findVolumeSharers(view.state, request).flatMap((spec) =>
    locateMounts(view, usages, { spec, template: spec.template, slot, siblings }),
  );
}

type Replica = Pick<PlacementRequest, "slot" | "siblings"> & {
  readonly spec: ServiceSpec;
  readonly template: TaskTemplate;
};

/** For each mount: its recorded location, else the one about to be claimed, else what probes found. */
export function locateMounts(
  view: SchedulerView,
  usages: NodeUsages,
  replica: Replica,
): StorageConstraint[] {
  const { spec, template, slot } = replica;
  const mounts = storageWithoutClaims(view.storageState, spec, template, slot);
  const data = mounts.flatMap((mount) => locateMount(view, usages, replica, mount));
  const system = hostPathsOf(spec, template, slot)
    .filter(({ name }) => !mounts.some((mount) => mount.name === name))
    .flatMap((path) => findPath(view, replica, path));
  return [...locateClaims(view, usages, replica), ...data, ...system];
}

export function locateClaims(
  view: SchedulerView,
  usages: NodeUsages,
  { spec, template, slot }: Replica,
) {
  // A claim has one location, so its data counts wherever the other replicas run.
  const replica = { spec, template, slot, siblings: new Map() };
  return [
    ...claimConstraints(view, claimMounts(view.state, spec, template, slot)),
    ...claimedStorage(view.state, spec, template, slot).flatMap((mount) =>
      locateMount(view, usages, replica, mount),
    ),
  ];
}

function locateMount(
  view: SchedulerView,
  usages: NodeUsages,
  replica: Replica,
  mount: StorageMount,
): StorageConstraint[] {
  const locations = requiredLocations(view.state, mount, (id) => view.node(id)?.report);
  if (locations.length > 0) return [recordedConstraint(view, mount, locations)];
  const claimant = usages.claimantOf(mount);
  if (claimant !== undefined) {
    // The task of the volume's owner may have yet to create it.
    const waits = requireExternalVolume(view, replica.spec, mount, claimant);
    return [...waits, pinToData(view, mount.name, [claimant])];
  }
  if (mount.kind === "image" || mount.isRoaming) return [];
  if (mount.kind !== "path")
    return [...findVolume(view, replica, mount), ...poolConstraints(view, mount)];
  // On nodes outside a volume's affinity, the path holds other data.
  if (mount.binding?.volume.record.nodes) return [];
  const found = findPath(view, replica, { name: mount.name, mount: mount.spec, data: mount });
  // Another node may yet report that it has the files.
  if (found.some(({ wait }) => wait !== undefined)) return found;
  return [...requireReadFiles(view, replica.spec, mount), ...found];
}

function recordedConstraint(
  view: SchedulerView,
  { name, kind }: StorageMount,
  locations: readonly StorageLocation[],
): StorageConstraint {
  const nodesOf = (location: StorageLocation): NodeId[] => {
    const others = (kind === "path" ? view.nodesInOrder : [])
      .filter((each) =>
        isSharedWith(view.state, name, location, probeOf(view, each, name)?.shareId),
      )
      .map(({ node }) => node.id)
      .filter((id) => id !== location.nodeId);
    return location.lost ? others : [location.nodeId, ...others];
  };
  const nodes = [...new Set(locations.flatMap(nodesOf))];
  const [first] = locations;
  const awaited = findAwaitedOperation(view, name, first?.lost !== undefined);
  if (nodes.length > 0 || first === undefined)
    return { ...pinToData(view, name, nodes), ...awaited };
  const why = describeLoss(view.state, name, first);
  return { nodes, volume: name, why, decision: "lost", ...awaited };
}

/** Only explains why a task is pending. The group's planner begins the operation. */
function findAwaitedOperation(
  view: SchedulerView,
  volume: string,
  isLost: boolean,
): Pick<StorageConstraint, "awaits"> {
  const group = groupOfVolume(view.state, volume);
  if (group === undefined || findPinnedStorage(view.state, group)) return {};
  const { standbys, inSync, fence, operation } = group;
  const isAlive = (id: NodeId) => view.node(id)?.status === "alive";
  if (operation?.request.kind === "failover") return { awaits: "automatic_failover" };
  if (!isLost && isAlive(group.primary)) {
    const isMoving = operation?.request.kind === "move" || isDrainedFromPrimary(view.state, group);
    return isMoving ? { awaits: "move" } : {};
  }
  if (standbys.length === 0) return {};
  return { awaits: fence?.isConfirmed && inSync.some(isAlive) ? "automatic_failover" : "failover" };
}

function awaitResume(
  { state }: SchedulerView,
  { service, template, slot }: PlacementRequest,
): StorageConstraint[] {
  if (!isRehearsal(state)) return [];
  return replicaStorage(state, service.spec, template, slot)
    .flatMap((mount) => findRehearsalHold(state, mount) ?? [])
    .map((why) => ({ nodes: [], why, wait: "awaiting_resume" }));
}

function lockConstraints(
  { state }: SchedulerView,
  { service, template, slot }: PlacementRequest,
): StorageConstraint[] {
  return (state.volumeLocks ?? []).flatMap(({ volumes, nodes, purpose }) => {
    const sources = mountsOf(template).flatMap(({ kind, source = "" }) =>
      kind === "volume" ? [expandVolumeName(source, service.spec, { slot })] : [],
    );
    sources.push(...claimedStorage(state, service.spec, template, slot).map(({ name }) => name));
    for (const { kind, name } of storageWithoutClaims(state, service.spec, template, slot))
      if (kind === "path") sources.push(name);
    const volume = volumes.find(
      (name) =>
        name === serviceKeyOf(service.spec) ||
        sources.some((source) => mayMatchVolume(source, name)),
    );
    if (volume === undefined) return [];
    // A volume that has no location yet may get it from this lock, so no node may start it empty.
    const isUnplaced = state.storage?.get(volume)?.locations.length === 0;
    const others = [...state.nodes.keys()].filter((node) => !isUnplaced && !nodes.includes(node));
    return [{ nodes: others, why: `the volume ${volume} is being ${purpose}` }];
  });
}
