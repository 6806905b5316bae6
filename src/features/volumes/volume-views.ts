// Derives the API view of a volume, including its status, from the engine and the storage records.

import {
  containerLabels,
  type StorageState,
  type Volume,
  type VolumeUser,
} from "../../agent/runtime/index.ts";
import type { VolumeView } from "../../api/contract/index.ts";
import type { NodeId, ServiceKey } from "../../lib/index.ts";
import {
  pinsToNode,
  redactDriverOptions,
  runsPerNode,
  storageKind,
} from "../../model/spec/index.ts";
import { originalSuffix } from "../../model/spec/storage/pool-names.ts";
import { findVolumeHolder } from "../../model/state/claims/claims.ts";
import { clusterVersionOf } from "../../model/state/fsm/cluster-version.ts";
import {
  type ClusterState,
  describeLoss,
  holdsReplicaData,
  locationNodeName,
  locationsOfVolume,
  nodeName,
  recordNameOf,
  sourcesOf,
  storageOf,
  tasksOnNode,
  usesOfVolume,
} from "../../model/state/index.ts";
import { groupOfVolume } from "../../model/state/replication/groups.ts";
import { isOnlyForRollback } from "../../model/state/volumes/rollback-volumes.ts";
import { listStorageNames } from "../../model/state/volumes/volume-uses.ts";
import { holdsData } from "./storage-guard.ts";

/** A node's local information about one volume. */
type LocalVolume = {
  readonly volume: Volume;
  readonly users: readonly VolumeUser[];
  readonly isIncomplete: boolean;
  /** Reveals a loss that is not recorded yet. */
  readonly probe?: StorageState | undefined;
};

/** Classifies a node's copy of a volume by the storage records. */
export function volumeView(state: ClusterState, node: NodeId, local: LocalVolume): VolumeView {
  const { volume, users, isIncomplete, probe } = local;
  const { name, driver, options, labels } = volume;
  const isOwn = labels[containerLabels.clusterId] === state.clusterId;
  const storage = recordNameOf(state, name);
  const labelled = isOwn ? labels[containerLabels.service] : undefined;
  const services = findUsingServices(state, name, labelled);
  // A reset takes anonymous volumes out of their service's record.
  const wasReset =
    storage === name && storageOf(state).get(labelled ?? "")?.generation !== undefined;
  const lost = locationsOfVolume(state, name).find(
    (each) =>
      each.nodeId === node && (each.lost || (each.hasData && probe && !holdsData(each, probe))),
  );
  const isMounted = users.some((user) => user.isRunning || !user.isOwn);
  const heldBy = findVolumeHolder(state, name);
  const usage = isMounted
    ? "used"
    : services.length === 0 && heldBy === undefined
      ? "unused"
      : wasReset
        ? "left"
        : classifyUsage(state, node, name);
  const isStale = wasReset || isOutdated(state, node, name);
  const isLeft = isStale && (usage === "left" || usage === "unused");
  return {
    name,
    node: nodeName(state, node),
    status: isIncomplete ? "incomplete" : lost ? "lost" : usage,
    ...(isLeft && usage === "unused" && !isIncomplete && { wasLeft: true }),
    ...(heldBy && { heldBy }),
    ...(usage === "kept" && isKeptForRollback(state, node, name) && { isForRollback: true }),
    ...(isStale && { isOutdated: true }),
    ...(isLeft && findSuccessors(state, node, name)),
    ...(lost && { loss: describeLoss(state, storage, { lost: "missing", ...lost }) }),
    ...(storage !== name && { storage }),
    ...(storageOf(state).get(name)?.kind === "synced" && { isSynced: true }),
    kind: storageKind({ name: driver, options }),
    driver,
    options: redactDriverOptions(options),
    labels,
    // File sync creates and removes its read-only volumes automatically.
    isOwn: isOwn && !(containerLabels.fileSync in labels),
    services,
    containers: users
      .filter((user) => !user.isOwn)
      .map(({ name, isRunning }) => ({ name, isRunning })),
    sizeBytes: null,
  };
}

/** The view of a volume that a pool has superseded. Its own name now means the data in the pool. */
export function originalView(state: ClusterState, node: NodeId, local: LocalVolume): VolumeView {
  const { name } = local.volume;
  const volume = { ...local.volume, name: name + originalSuffix };
  const view = volumeView(state, node, { volume, users: local.users, isIncomplete: false });
  return {
    ...view,
    status: local.users.some((user) => user.isRunning || !user.isOwn) ? "used" : "left",
    services: [],
    originalOf: name,
    isOutdated: true,
    ...findSuccessors(state, node, name),
  };
}

/** Whether a node is the primary or a standby of a volume. */
export function hasPooledCopy(state: ClusterState, volume: string, node: NodeId): boolean {
  const group = groupOfVolume(state, volume);
  return group !== undefined && (group.primary === node || group.standbys.includes(node));
}

/** A row for each lost volume that no engine lists in its place. */
export function lostVolumeViews(state: ClusterState, listed: readonly VolumeView[]): VolumeView[] {
  const rows = new Map<string, VolumeView>();
  for (const [storage, { kind, namespace, locations }] of storageOf(state)) {
    for (const location of locations.filter(({ lost }) => lost && kind !== "path")) {
      const node = locationNodeName(state, location);
      for (const name of sourcesOf(storage, location)) {
        const heldBy = findVolumeHolder(state, name);
        rows.set(`${name} ${node}`, {
          name,
          node,
          status: "lost",
          ...(heldBy && { heldBy }),
          loss: describeLoss(state, storage, location),
          ...(storage !== name && { storage }),
          kind: "engine",
          driver: "local",
          options: {},
          labels: {
            ...(namespace && { "skein.namespace": namespace }),
            ...(kind === "image" && { [containerLabels.service]: storage }),
          },
          isOwn: namespace !== undefined,
          services: findUsingServices(state, name),
          containers: [],
          sizeBytes: null,
        });
      }
    }
  }
  for (const { name, node } of listed) rows.delete(`${name} ${node}`);
  return [...rows.values()];
}

/** An anonymous volume belongs to the service in its record, or else in its label. */
function findUsingServices(state: ClusterState, volume: string, labelled?: string): string[] {
  const owners = new Set([recordNameOf(state, volume), labelled ?? ""]);
  return [
    ...usesOfVolume(state, volume).map(({ service }) => service),
    ...owners.values().filter((key) => state.services.has(key as ServiceKey)),
  ];
}

/** Classifies a volume that services mount. */
function classifyUsage(
  state: ClusterState,
  node: NodeId,
  volume: string,
): "used" | "kept" | "left" {
  if (findVolumeHolder(state, volume)) return isOutdated(state, node, volume) ? "left" : "used";
  if (isKeptForRollback(state, node, volume)) return "kept";
  const storage = recordNameOf(state, volume);
  const isNeededAnywhere = usesOfVolume(state, volume).some(
    ({ spec, mount }) => !pinsToNode(mount) || runsPerNode(spec.mode),
  );
  if (isNeededAnywhere || listNeededStorage(state, node).has(volume)) return "used";
  if (isOutdated(state, node, volume)) return "left";
  const isRecorded = locationsOfVolume(state, volume).length > 0;
  return isRecorded && storage === volume && !holdsReplicaData(state, volume, node)
    ? "kept"
    : "used";
}

/** The rules of earlier cluster versions would let a rollback start on the deleted volume. */
const rollbackVolumesMinVersion = 11;

function isKeptForRollback(state: ClusterState, node: NodeId, volume: string): boolean {
  if (clusterVersionOf(state) < rollbackVolumesMinVersion) return false;
  const isRecordedHere = locationsOfVolume(state, volume).some(({ nodeId }) => nodeId === node);
  return isRecordedHere && isOnlyForRollback(state, volume);
}

const neededStorage = new WeakMap<ClusterState, Map<NodeId, ReadonlySet<string>>>();

/** The storage of a node's tasks that should run. Cached, because each volume's view needs it. */
function listNeededStorage(state: ClusterState, node: NodeId): ReadonlySet<string> {
  return neededStorage.getOrInsert(state, new Map()).getOrInsertComputed(node, () => {
    const tasks = tasksOnNode(state, node).filter(
      ({ desired, result }) => desired === "running" && result === undefined,
    );
    return new Set(tasks.flatMap((task) => listStorageNames(state, task)));
  });
}

/** Whether the records rule out this node's copy as the current data. */
function isOutdated(state: ClusterState, node: NodeId, volume: string): boolean {
  const locations = locationsOfVolume(state, volume);
  if (locations.length === 0) return storageOf(state).get(volume)?.hasOutdatedCopies === true;
  return locations.every(({ nodeId }) => nodeId !== node);
}

/** Which copies supersede an outdated one, or why none does. */
function findSuccessors(
  state: ClusterState,
  node: NodeId,
  volume: string,
): Pick<VolumeView, "keepReason" | "supersededBy"> {
  const locations = locationsOfVolume(state, volume);
  if (locations.some(({ replacement }) => replacement === node))
    return { keepReason: "replacement" };
  if (locations.some(({ lost }) => lost)) return { keepReason: "current_lost" };
  const { generation } = storageOf(state).get(recordNameOf(state, volume)) ?? {};
  if (locations.length === 0 || generation !== undefined) return { keepReason: "diverged" };
  return { supersededBy: [...new Set(locations.map((each) => locationNodeName(state, each)))] };
}
