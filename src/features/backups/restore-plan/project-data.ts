// Lists the data of a project or a service, and recognizes that of caches and queues.

import type { ServiceKey } from "../../../lib/index.ts";
import { isCacheOrQueue } from "../../../model/spec/database.ts";
import { networkShareId } from "../../../model/spec/index.ts";
import { locationsOfData } from "../../../model/state/backups/data-locations.ts";
import { dataCoverage } from "../../../model/state/backups/volume-backups.ts";
import {
  allStorageMounts,
  type ClusterState,
  findLocation,
  nodeName,
  type StorageLocation,
  storageOf,
  tasksOf,
} from "../../../model/state/index.ts";
import { groupOfVolume } from "../../../model/state/replication/groups.ts";
import type { StorageMount } from "../../../model/state/volumes/storage-mounts.ts";

/** The data of one storage record on one node. */
export type ProjectData = {
  readonly volume: string;
  readonly location: StorageLocation;
  /** Those of the deployed services. */
  readonly mounts: readonly StorageMount[];
  /** Others may write to it: it is on shared storage, or belongs to another project, or to none. */
  readonly isForeign: boolean;
};

/** `scope` is a namespace or a service's key. A directory stands for the host paths inside it. */
export function listProjectData(state: ClusterState, scope: string): readonly ProjectData[] {
  const [namespace] = scope.split("/");
  const isInProject = (key: ServiceKey) => key.startsWith(`${namespace}/`);
  const isInScope = (key: ServiceKey) => (scope === namespace ? isInProject(key) : key === scope);
  return listLocatedData(state).flatMap(({ name, owner, location }) => {
    const mounts = allStorageMounts(state).filter(
      (mount) =>
        mount.name === name &&
        (mount.isShared || findLocation(state, mount, location.nodeId)?.nodeId === location.nodeId),
    );
    const writers = mounts.filter(({ isWritten }) => isWritten).map(({ service }) => service);
    const users = mounts.length > 0 ? writers : location.users;
    if (owner !== scope && !users.some(isInScope)) return [];
    const isOwn = owner === undefined ? users.every(isInProject) : owner === namespace;
    const isForeign = !isOwn || location.shareId === networkShareId;
    return { volume: location.source ?? name, location, mounts, isForeign };
  });
}

/** Unlike the coverage of backups, it includes the locations that have no data yet. */
function listLocatedData(state: ClusterState) {
  const coverage = dataCoverage(state);
  const nested = coverage.filter(({ gap }) => gap === "nested");
  const recorded = [...storageOf(state)].flatMap(([name, { namespace: owner, locations }]) =>
    locations
      .filter(({ nodeId }, i) => locations.findIndex((other) => other.nodeId === nodeId) === i)
      .filter(({ nodeId }) =>
        nested.every((inner) => inner.name !== name || inner.location?.nodeId !== nodeId),
      )
      .map((location) => ({ name, owner, location })),
  );
  const shared = coverage.flatMap(({ name, namespace: owner, location }) =>
    location && !storageOf(state).get(name)?.locations.length ? { name, owner, location } : [],
  );
  return [...recorded, ...shared];
}

/** A synced folder has no location until something writes to it, but a copy brings its files. */
export function listUnwrittenFolders(
  state: ClusterState,
  namespace: string,
): readonly ProjectData[] {
  const mounts = allStorageMounts(state).filter(
    ({ name, kind, service, isWritten }) =>
      kind === "synced" &&
      isWritten &&
      service.startsWith(`${namespace}/`) &&
      locationsOfData(state, name).length === 0,
  );
  return [...Map.groupBy(mounts, ({ name }) => name)].flatMap(([volume, own]) => {
    const [task] = own.flatMap(({ service, slot }) =>
      tasksOf(state, service).filter((other) => other.desired === "running" && other.slot === slot),
    );
    if (task === undefined) return [];
    const { slot, nodeId, service } = task;
    const location = {
      slot,
      nodeId,
      nodeName: nodeName(state, nodeId),
      users: [service],
      hasData: false,
    };
    return { volume, location, mounts: own, isForeign: false };
  });
}

/**
 * Whether data without a backup may start empty. Its entries would refer to rows that the restore
 * takes back. Whoever has given it copies or snapshots wants to keep it.
 */
export function mayStartEmpty(state: ClusterState, { volume, mounts }: ProjectData): boolean {
  if (groupOfVolume(state, volume) !== undefined) return false;
  const writers = mounts.filter(({ isWritten }) => isWritten);
  if (writers.length === 0) return false;
  return writers.every(({ service, spec: mount, isShared }) => {
    const template = state.services.get(service)?.spec.template;
    return !isShared && template !== undefined && isCacheOrQueue(template, mount);
  });
}
