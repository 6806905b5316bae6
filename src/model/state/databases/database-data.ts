// Finds the storage that has a database's files, and records which image starts on it.

import type { ServiceKey } from "../../../lib/index.ts";
import { isDataDirectory, mayHoldData } from "../../spec/database.ts";
import {
  findDatabaseContainer,
  findDataPath,
  findDeclaredDataPath,
  resolveMountedPath,
} from "../../spec/database-server.ts";
import { isJobMode } from "../../spec/service-queries.ts";
import type { ServiceSpec, TaskTemplate } from "../../spec/service-spec.ts";
import { type ClusterState, type Service, templateOf } from "../cluster-state.ts";
import type { Task } from "../task.ts";
import { tasksOf } from "../task-indexes.ts";
import { findLocation } from "../volumes/storage.ts";
import {
  perNodeSlot,
  replicaStorage,
  type StorageMount,
  serviceStorageMounts,
} from "../volumes/storage-mounts.ts";
import type { StorageLocation } from "../volumes/storage-record.ts";
import type { DatabaseRecord, DatabaseUse } from "./database-record.ts";

const maxEarlierImages = 5;

/** How one replica of a database uses its storage. */
export type DatabaseData = Pick<DatabaseUse, "image" | "target" | "directory"> & {
  /** The storage with the data directory, or else the likeliest. */
  readonly mount: StorageMount;
  /** All storage that the database writes to. */
  readonly mounts: readonly StorageMount[];
};

const containers = new WeakMap<TaskTemplate, TaskTemplate | undefined>();

/** The container of a service that is a database. A job is only a client. */
export function findServer(spec: ServiceSpec, template = spec.template): TaskTemplate | undefined {
  if (isJobMode(spec.mode)) return undefined;
  return containers.getOrInsertComputed(template, findDatabaseContainer);
}

export function findDatabaseData(
  state: ClusterState,
  spec: ServiceSpec,
  template: TaskTemplate,
  slot: number,
): DatabaseData | undefined {
  const server = findServer(spec, template);
  if (server === undefined) return undefined;
  const storage = replicaStorage(state, spec, template, slot);
  const targets = server.mounts.filter(mayHoldData).map(({ target }) => target);
  const declared = storage
    .filter((mount) => mount.spec !== undefined && targets.includes(mount.spec.target))
    .map((mount) => ({ target: mount.spec?.target ?? "", subpath: mount.spec?.subpath, mount }));
  const path = findDataPath(server);
  const resolved = path === undefined ? undefined : resolveMountedPath(declared, path);
  const chosen =
    resolved?.mount ??
    declared.find(({ target }) => isDataDirectory(target)) ??
    declared.find(({ mount }) => mount.kind !== "synced");
  const mount = chosen?.mount ?? storage.find(({ kind }) => kind === "image");
  if (mount === undefined) return undefined;
  const directory = resolved?.directory ?? findDeclaredDataPath(server);
  return {
    image: server.image,
    ...(chosen && { target: chosen.target }),
    ...(directory !== undefined && { directory }),
    mount,
    mounts: declared.map((each) => each.mount),
  };
}

export function findTaskData(state: ClusterState, task: Task): DatabaseData | undefined {
  const spec = state.services.get(task.service)?.spec;
  const template = task.held === undefined ? templateOf(state, task) : undefined;
  return spec && template && findDatabaseData(state, spec, template, task.slot);
}

/** The name of a storage record, and one of its locations. */
export type LocatedData = { readonly name: string; readonly location: StorageLocation };

/** The locations of a database's files on which some image has been recorded. */
export function listDatabaseLocations(state: ClusterState, { spec }: Service): LocatedData[] {
  if (findServer(spec) === undefined) return [];
  const located = new Map<StorageLocation, string>();
  for (const slot of new Set(serviceStorageMounts(state, spec).map((mount) => mount.slot))) {
    const mount = findDatabaseData(state, spec, spec.template, slot)?.mount;
    if (mount === undefined) continue;
    for (const location of listLocations(state, mount)) {
      const record = location.database;
      if (record && !isKeptByOther(state, record, mount)) located.set(location, mount.name);
    }
  }
  return Array.from(located, ([location, name]) => ({ name, location }));
}

/**
 * Whether the record of a mount's storage is that of another service, which goes on using it.
 * Otherwise the mount's service takes over the record with its first start, as after a rename.
 */
export function isKeptByOther(
  state: ClusterState,
  { service }: DatabaseRecord,
  mount: StorageMount,
): boolean {
  const spec = state.services.get(service)?.spec;
  if (service === mount.service || spec === undefined || spec.awaitsRemoval) return false;
  return serviceStorageMounts(state, spec).some(({ name }) => name === mount.name);
}

/** The location of a mount, or those on all nodes for a global service. */
export function listLocations(
  state: ClusterState,
  mount: StorageMount,
): readonly StorageLocation[] {
  if (mount.slot === perNodeSlot && !mount.binding)
    return (state.storage?.get(mount.name)?.locations ?? []).filter(
      ({ slot }) => slot === perNodeSlot,
    );
  const location = findLocation(state, mount);
  return location === undefined ? [] : [location];
}

/** Whether a database uses its files as recorded. */
export function isSameUse(use: Partial<DatabaseUse> | undefined, data: DatabaseData): boolean {
  const { image, target, directory } = data;
  return use?.image === image && use.target === target && use.directory === directory;
}

/** The record of a location once a task has claimed it. It is `before` if nothing changes. */
export function recordDatabaseUse(
  state: ClusterState,
  task: Task,
  name: string,
  before: DatabaseRecord | undefined,
): DatabaseRecord | undefined {
  const data = findTaskData(state, task);
  if (data?.mount.name !== name) return before;
  if (before?.service === task.service && isSameUse(before.use, data)) return before;
  if (before?.use !== undefined && hasOtherUser(state, task, name, before.service)) return before;
  const { image, target, directory } = data;
  const previous = before?.use;
  const history = previous === undefined ? [] : [...previous.earlierImages, previous.image];
  // An image that returns is no longer an earlier one, and neither are those that followed it.
  const earlier = history.includes(image) ? history.slice(0, history.indexOf(image)) : history;
  const use = {
    image,
    taskId: previous?.image === image ? previous.taskId : task.id,
    earlierImages: earlier.slice(-maxEarlierImages),
    ...(target !== undefined && { target }),
    ...(directory !== undefined && { directory }),
  };
  return { ...before, service: task.service, use };
}

/** Two tasks that run on one volume would overwrite each other's record without end. */
function hasOtherUser(state: ClusterState, task: Task, name: string, service: ServiceKey): boolean {
  return tasksOf(state, service).some(
    (other) =>
      other.desired === "running" &&
      other.nodeId === task.nodeId &&
      (service !== task.service || other.revision > task.revision) &&
      findTaskData(state, other)?.mount.name === name,
  );
}

/** A location whose files were replaced. No image is known to have run on the new ones. */
export function withoutDatabaseUse(location: StorageLocation): StorageLocation {
  if (location.database === undefined) return location;
  const { use: _use, ...database } = location.database;
  return { ...location, database };
}
