// Finds the services and tasks that mount a volume.

import type { NodeId, ServiceKey } from "../../../lib/index.ts";
import { groupIndex } from "../../../lib/map-index.ts";
import { pickEntries } from "../../../lib/persistent-map.ts";
import { type MountSpec, mountsOf, type ServiceSpec, type TaskTemplate } from "../../spec/index.ts";
import { servicesThatMayBind } from "../claims/claim-mounts.ts";
import { volumesWithSource } from "../claims/claims.ts";
import {
  type ClusterState,
  compareText,
  type Service,
  serviceKeyOf,
  templateOf,
} from "../cluster-state.ts";
import type { Task } from "../task.ts";
import { inCreationOrder, tasksOnNode } from "../task-indexes.ts";
import { findLocation, volumeLocationNodes } from "./storage.ts";
import {
  allStorageMounts,
  claimedStorage,
  expandVolumeName,
  isLocalVolume,
  mayMatchVolume,
  serviceStorageMounts,
  storageOfTask,
} from "./storage-mounts.ts";

export type VolumeUse = {
  readonly service: ServiceKey;
  readonly spec: ServiceSpec;
  readonly mount: MountSpec;
};

/** Stands for all sources that may expand to several names. */
const templatedSource = "{{";

const servicesBySource = groupIndex(
  ({ spec, templates }: Service) =>
    [spec.template, ...templates.values()]
      .flatMap(mountsOf)
      .filter(({ kind }) => kind === "volume")
      .map(({ source = "" }) => expandExceptSlot(source, spec))
      .map((source) => (source.includes(templatedSource) ? templatedSource : source)),
  (a, b) => compareText(serviceKeyOf(a.spec), serviceKeyOf(b.spec)),
);

/**
 * The services that mount a volume now or after a rollback. The current revision's mount takes
 * precedence.
 */
export function usesOfVolume(state: ClusterState, volume: string): readonly VolumeUse[] {
  const bySource = servicesBySource(state.services);
  const keys = [volume, templatedSource]
    .flatMap((source) => bySource.get(source) ?? [])
    .map(({ spec }) => serviceKeyOf(spec));
  const direct = pickEntries(state.services, keys).flatMap(([service, { spec, templates }]) => {
    const mount = findVolumeMount(spec, [spec.template, ...templates.values()], volume);
    return mount === undefined ? [] : [{ service, spec, mount }];
  });
  const claimed = servicesThatMayBind(state, volume).flatMap(({ spec }) => {
    const use = serviceStorageMounts(state, spec).find(
      ({ name, binding }) => binding && name === volume,
    );
    return use?.spec ? { service: use.service, spec, mount: use.spec } : [];
  });
  return [...direct, ...claimed];
}

export function findVolumeMount(
  spec: ServiceSpec,
  templates: readonly TaskTemplate[],
  volume: string,
) {
  return templates
    .flatMap(mountsOf)
    .find(
      ({ kind, source = "" }) =>
        kind === "volume" && mayMatchVolume(expandExceptSlot(source, spec), volume),
    );
}

/** How services and persistent volumes define an engine volume. */
export function definitionsOfVolume(state: ClusterState, volume: string): readonly MountSpec[] {
  return [
    ...volumesWithSource(state, volume).map(({ record }) => ({ ...record.mount, target: "" })),
    ...usesOfVolume(state, volume).map(({ mount }) => mount),
  ];
}

/** Expands a source for the service, leaving a placeholder for the slot. */
function expandExceptSlot(source: string, spec: ServiceSpec): string {
  const slot = Number.MAX_SAFE_INTEGER;
  return expandVolumeName(source, spec, { slot }).replaceAll(String(slot), "{{.Task.Slot}}");
}

/** A task's named volumes, each with its unexpanded source in the spec. */
export function volumesOfTask(
  state: ClusterState,
  task: Task,
): readonly { readonly volume: string; readonly source: string }[] {
  const spec = state.services.get(task.service)?.spec;
  const template = templateOf(state, task);
  if (spec === undefined || template === undefined) return [];
  const identity = { slot: task.slot, taskId: task.id, node: state.nodes.get(task.nodeId) };
  const claimed = claimedStorage(state, spec, template, task.slot).flatMap(
    (each) => each.spec ?? [],
  );
  return [...mountsOf(template), ...claimed].flatMap(({ kind, source }) =>
    kind === "volume" && source !== undefined
      ? [{ volume: expandVolumeName(source, spec, identity), source }]
      : [],
  );
}

/** The names of the records of a task's host paths, which a lock can hold like volumes. */
export function pathsOfTask(state: ClusterState, task: Task): readonly string[] {
  return storageOfTask(state, task).flatMap(({ kind, name }) => (kind === "path" ? name : []));
}

/** The tasks on the given nodes that mount any of the given volumes, running or not. */
export function tasksWithVolumes(
  state: ClusterState,
  { volumes, nodes }: { readonly volumes: readonly string[]; readonly nodes: readonly NodeId[] },
): readonly Task[] {
  const byNode = usersByState.getOrInsertComputed(state, () => new Map());
  const tasks = nodes.flatMap((node) => {
    const users = byNode.getOrInsertComputed(node, () => indexUsers(state, node));
    return volumes.flatMap((volume) => users.get(volume) ?? []);
  });
  return inCreationOrder(state, [...new Set(tasks)]);
}

type Users = ReadonlyMap<string, readonly Task[]>;

const usersByState = new WeakMap<ClusterState, Map<NodeId, Users>>();

/** Groups a node's tasks by the names of their storage. */
function indexUsers(state: ClusterState, node: NodeId): Users {
  const users = new Map<string, Task[]>();
  for (const task of tasksOnNode(state, node))
    for (const name of listStorageNames(state, task)) users.getOrInsert(name, []).push(task);
  return users;
}

/** The names under which {@link tasksWithVolumes} finds a task. */
export function listStorageNames(state: ClusterState, task: Task): readonly string[] {
  return [
    ...volumesOfTask(state, task).map(({ volume }) => volume),
    ...pathsOfTask(state, task),
    ...(task.held?.storage ?? []),
    // The record of its anonymous volumes.
    task.service,
  ];
}

/** Whether the volume on a node belongs to a current replica, or would after a rollback. */
export function holdsReplicaData(state: ClusterState, volume: string, node: NodeId): boolean {
  if (!volumeLocationNodes(state, volume).has(node)) return false;
  // A volume that only an earlier revision mounts is kept for a rollback.
  return (
    usesOfVolume(state, volume).some(
      ({ spec, mount }) => !mountsOf(spec.template).includes(mount),
    ) || volumesLocatedOn(state, node).some(({ name }) => name === volume)
  );
}

function volumesLocatedOn(state: ClusterState, node: NodeId) {
  return allStorageMounts(state).filter(
    (mount) => isLocalVolume(mount) && findLocation(state, mount)?.nodeId === node,
  );
}
