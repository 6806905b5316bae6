// Decides when a database's data is saved before its image changes outside a release, as that of a
// Kubernetes workload does, and records the result.

import type { NodeId, ServiceKey } from "../../../lib/index.ts";
import { isSwitchedOff } from "../../spec/service-queries.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import { findRestoreOfService } from "../backups/restores.ts";
import { volumeBackups } from "../backups/volume-backups.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { findMembership, isAtRelease } from "../releases/release.ts";
import { groupOfVolume } from "../replication/groups.ts";
import { listSparedIds } from "../restore-points/retention.ts";
import { withRecords } from "../volumes/storage-changes.ts";
import type { StorageLocation } from "../volumes/storage-record.ts";
import { findServer, type LocatedData, listDatabaseLocations } from "./database-data.ts";
import {
  type DatabaseRecord,
  type RestorePoint,
  restorePointKeptMs,
  restorePointsOf,
} from "./database-record.ts";

const maxEarlierRestorePoints = 3;

/** Data that has to be saved before a service's newest image may start on it. */
export type DueRestorePoint = LocatedData &
  Pick<RestorePoint, "kind" | "image"> & {
    /** Why the last attempt for this update failed. */
    readonly error: string | undefined;
  };

export function listDueRestorePoints(state: ClusterState, service: Service): DueRestorePoint[] {
  // Its backups wait for the restore, which keeps what it replaces.
  if (findRestoreOfService(state, serviceKeyOf(service.spec))) return [];
  const { member } = findMembership(state, serviceKeyOf(service.spec)) ?? {};
  if (member?.changesData && isAtRelease(service, member)) return [];
  const next = findServer(service.spec)?.image;
  const due: DueRestorePoint[] = [];
  for (const data of listDatabaseLocations(state, service)) {
    const { use, restorePoint: point, failure } = data.location.database ?? {};
    if (use === undefined || use.image === next || data.location.lost) continue;
    // A later change of the service, such as its start or a resumed rollout, needs a newer copy.
    const isCurrent = point?.image === use.image && point.index >= service.version;
    // The repair of a failed update must not replace the copy from before it.
    const isRepair = point !== undefined && point.image !== use.image && !point.isUpdateComplete;
    const kind = isCurrent || isRepair ? undefined : chooseKind(state, data);
    if (kind === undefined) continue;
    const error = failure && failure.index >= service.version ? failure.error : undefined;
    due.push({ ...data, kind, image: use.image, error });
  }
  return due;
}

function chooseKind(state: ClusterState, { name, location }: LocatedData) {
  if (groupOfVolume(state, name)?.primary === location.nodeId) return "snapshot";
  const hasBackups = volumeBackups(state).some(
    (backup) => backup.name === name && backup.location.nodeId === location.nodeId,
  );
  return hasBackups && !state.clusterBackup?.isPaused ? "backup" : undefined;
}

/** The ids of the snapshots of these volumes that retention has to spare. */
export function listRestoreSnapshots(state: ClusterState, volumes: readonly string[]): string[] {
  const ofDatabases = volumes
    .flatMap((volume) => state.storage?.get(volume)?.locations ?? [])
    .flatMap(({ database }) => restorePointsOf(database))
    .filter(({ kind }) => kind === "snapshot")
    .map(({ id }) => id);
  return [...ofDatabases, ...volumes.flatMap((volume) => listSparedIds(state, volume))];
}

export function recordRestorePoint(
  state: ClusterState,
  { name, nodeId, result }: CommandOf<"record_restore_point">,
): ApplyResult {
  const next = editRecords(state, name, nodeId, (record) => {
    const { restorePoint, earlierRestorePoints: _earlier, failure: _failure, ...rest } = record;
    if ("expired" in result) return restorePoint?.id === result.expired ? rest : record;
    // The files may have been converted while they were read.
    if (record.use?.image !== result.image) return record;
    if ("error" in result) return { ...record, failure: result };
    const earlierRestorePoints = restorePointsOf(record)
      .filter(
        ({ image, atMs }) => image !== result.image && result.atMs - atMs < restorePointKeptMs,
      )
      .slice(-maxEarlierRestorePoints);
    return { ...rest, restorePoint: result, earlierRestorePoints };
  });
  return next === state
    ? rejected(state, "stale", `The database in ${name} was updated or moved in the meantime.`)
    : accepted(next);
}

/** Marks the restore points of these services whose new image has proven to work. */
export function completeUpdates(state: ClusterState, keys: readonly ServiceKey[]): ClusterState {
  let next = state;
  for (const key of keys) {
    const service = state.services.get(key);
    const image = service && findServer(service.spec)?.image;
    if (service === undefined || image === undefined || !isRolledOut(state, service)) continue;
    for (const { name, location } of listDatabaseLocations(state, service)) {
      next = editRecords(next, name, location.nodeId, (record) => {
        const { use, restorePoint: point } = record;
        if (use?.image !== image || point === undefined || point.isUpdateComplete) return record;
        return { ...record, restorePoint: { ...point, isUpdateComplete: true } };
      });
    }
  }
  return next;
}

export function isRolledOut(state: ClusterState, service: Service): boolean {
  const { spec, revision, revisions, completedRevision } = service;
  if (spec.isStopped || isSwitchedOff(spec)) return false;
  if (spec.update.pods !== undefined) return completedRevision === revision;
  const member = findMembership(state, serviceKeyOf(spec))?.member;
  const isPending = member?.revision === revision && !member.isDone;
  return service.rollout !== "paused" && !revisions?.at(-1)?.hasFailed && !isPending;
}

/** The slots on one node share their files. Returns `state` if nothing changes. */
function editRecords(
  state: ClusterState,
  name: string,
  nodeId: NodeId,
  edit: (record: DatabaseRecord) => DatabaseRecord,
): ClusterState {
  const record = state.storage?.get(name);
  if (record === undefined) return state;
  const locations = record.locations.map((location): StorageLocation => {
    if (location.nodeId !== nodeId || location.database === undefined) return location;
    const database = edit(location.database);
    return database === location.database ? location : { ...location, database };
  });
  const isUnchanged = locations.every((location, at) => location === record.locations[at]);
  return isUnchanged ? state : withRecords(state, [[name, { ...record, locations }]]);
}
