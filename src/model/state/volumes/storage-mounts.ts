// Lists the storage that each replica mounts, under the names of its storage records.

import type { ServiceKey } from "../../../lib/index.ts";
import {
  bindSourceOf,
  buildTemplateContext,
  dataPaths,
  expandOrKeep,
  inheritsAnonymousVolumes,
  isSharedVolume,
  keepsAnonymousVolumes,
  type MountSpec,
  mountsOf,
  runsPerNode,
  type ServiceSpec,
  type TaskTemplate,
} from "../../spec/index.ts";
import { claimMounts, claimSpecsOf, toBoundMount } from "../claims/claim-mounts.ts";
import type { Claim, PersistentVolume } from "../claims/claims.ts";
import { type ClusterState, serviceKeyOf, templateOf } from "../cluster-state.ts";
import { maxReplicasOf } from "../scaling.ts";
import type { Task } from "../task.ts";
import { tasksOf } from "../task-indexes.ts";
import type { StorageKind } from "./storage-record.ts";

/** The slot of a global service's locations, of which each node has one. */
export const perNodeSlot = 0;

/** One replica's mount of one volume, synced folder or host path. */
export type StorageMount = {
  /** The name of its storage record. */
  readonly name: string;
  readonly kind: StorageKind;
  readonly service: ServiceKey;
  readonly slot: number;
  readonly isWritten: boolean;
  /** The spec says that all nodes see the same files, so it has no location. */
  readonly isShared: boolean;
  /** Synced files, which get a location only when the task writes to them. */
  readonly isRoaming: boolean;
  /** Absent for anonymous volumes. */
  readonly spec?: MountSpec;
  /** For anonymous volumes, the targets at which the template mounts something else. */
  readonly coveredTargets?: readonly string[];
  /** Set if it is mounted through a claim. All users then share one location. */
  readonly binding?: { readonly claim: Claim; readonly volume: PersistentVolume };
};

/** Expands the templates in a volume's name, as far as `task` determines them. */
export function expandVolumeName(
  source: string,
  spec: ServiceSpec,
  task: Parameters<typeof buildTemplateContext>[1],
): string {
  return expandOrKeep(source, () => buildTemplateContext(spec, task));
}

/** The named volumes, synced folders and data directories that a replica mounts. */
export function namedStorageWithoutClaims(
  spec: ServiceSpec,
  template: TaskTemplate,
  slot: number,
): readonly StorageMount[] {
  return mountsOf(template).flatMap((mount): StorageMount[] => {
    const isPath = bindSourceOf(mount) !== undefined;
    const source = isPath ? dataPaths([mount])[0]?.path : mount.kind === "volume" && mount.source;
    if (!source) return [];
    const name = expandVolumeName(source, spec, { slot });
    // Storage named after a task id is of no use to later tasks.
    if (name !== expandVolumeName(source, spec, { slot, taskId: "0".repeat(12) })) return [];
    return [
      {
        name,
        kind: isPath ? "path" : mount.delivery === undefined ? "volume" : "synced",
        service: serviceKeyOf(spec),
        slot: runsPerNode(spec.mode) ? perNodeSlot : slot,
        isWritten: !mount.readOnly,
        isShared: isSharedVolume(mount),
        isRoaming: mount.delivery?.isRoaming === true,
        spec: mount,
      },
    ];
  });
}

type StorageState = Pick<ClusterState, "storage">;

/** A replica's declared storage, plus the anonymous volumes that its image may declare. */
export function storageWithoutClaims(
  state: StorageState,
  spec: ServiceSpec,
  template: TaskTemplate,
  slot: number,
): readonly StorageMount[] {
  const declared = namedStorageWithoutClaims(spec, template, slot);
  if (!keepsAnonymousVolumes(spec) && !listBoundSlots(state, spec, template).includes(slot))
    return declared;
  const service = serviceKeyOf(spec);
  const access = { isWritten: true, isShared: false, isRoaming: false };
  const coveredTargets = listCoveredTargets(template);
  return [...declared, { name: service, kind: "image", service, slot, coveredTargets, ...access }];
}

/** The slots with recorded anonymous volumes, which stay data however many replicas are added. */
export function listBoundSlots(
  state: StorageState,
  spec: ServiceSpec,
  template = spec.template,
): readonly number[] {
  const key = serviceKeyOf(spec);
  const record = state.storage?.get(key);
  if (record === undefined) return [];
  if (!inheritsAnonymousVolumes(spec)) return [];
  const covered = listCoveredTargets(template);
  return record.locations
    .filter(({ users }) => users.includes(key))
    .filter(({ imageVolumes }) => imageVolumes?.some(({ target }) => !covered.includes(target)))
    .map(({ slot }) => slot);
}

export function listCoveredTargets(template: TaskTemplate): readonly string[] {
  return mountsOf(template)
    .filter(({ kind, source }) => kind !== "volume" || source !== undefined)
    .map(({ target }) => target.replace(/\/$/, ""));
}

/** The storage that a replica mounts through bound claims. */
export function claimedStorage(
  state: ClusterState,
  spec: ServiceSpec,
  template: TaskTemplate,
  slot: number,
): readonly StorageMount[] {
  return claimMounts(state, spec, template, slot).flatMap(
    ({ mount, claim, volume }): StorageMount | [] => {
      if (claim === undefined || volume === undefined) return [];
      const bound = toBoundMount(mount, volume);
      return {
        name: volume.record.mount.source,
        kind: bound.kind === "bind" ? "path" : "volume",
        service: serviceKeyOf(spec),
        slot,
        isWritten: !bound.readOnly,
        isShared: isSharedVolume(bound),
        isRoaming: false,
        spec: bound,
        binding: { claim, volume },
      };
    },
  );
}

/**
 * Only `ReadWriteMany` is consent to an overlap. Otherwise a successor might corrupt the files, or
 * wait forever for a lock that its predecessor holds.
 */
export function isExclusiveClaim({ binding, isWritten }: StorageMount): boolean {
  const modes = binding?.claim.record.accessModes;
  if (modes === undefined) return false;
  return modes.includes("ReadWriteOncePod") || (isWritten && !modes.includes("ReadWriteMany"));
}

/** All storage of a replica. */
export function replicaStorage(
  state: ClusterState,
  spec: ServiceSpec,
  template: TaskTemplate,
  slot: number,
): readonly StorageMount[] {
  return [
    ...storageWithoutClaims(state, spec, template, slot),
    ...claimedStorage(state, spec, template, slot),
  ];
}

export function storageOfTask(state: ClusterState, task: Task): readonly StorageMount[] {
  const spec = state.services.get(task.service)?.spec;
  // A task with `held` belongs to an earlier service of this name.
  const template = task.held === undefined ? templateOf(state, task) : undefined;
  return spec && template ? replicaStorage(state, spec, template, task.slot) : [];
}

/** The names of the declared storage that a task writes to, also after its service was removed. */
export function writtenStorage(state: ClusterState, task: Task): readonly string[] {
  const mounts = storageOfTask(state, task).filter(
    ({ kind, isWritten }) => isWritten && kind !== "image",
  );
  return task.held?.storage ?? mounts.map(({ name }) => name);
}

/** Whether a mount is an engine volume that binds its replica to one node. */
export function isLocalVolume({ kind, slot, isShared }: StorageMount): boolean {
  return (kind === "volume" || kind === "synced") && slot !== perNodeSlot && !isShared;
}

/** The slots that a service fills from scratch. A service without tasks still needs its first. */
export function slotCount(spec: ServiceSpec): number {
  const { mode } = spec;
  if (mode.kind === "replicated") return Math.max(1, maxReplicasOf(spec));
  return "completions" in mode ? mode.completions : 1;
}

/** Whether some expansion of a templated source could match this volume. */
export function mayMatchVolume(source: string, volume: string): boolean {
  const [first = "", ...others] = source.split(/\{\{.*?\}\}/);
  const last = others.pop();
  if (last === undefined) return source === volume;
  return (
    volume.startsWith(first) &&
    volume.endsWith(last) &&
    others.every((part) => volume.includes(part))
  );
}

export function isExternalVolume({ volumes = {} }: ServiceSpec, name: string): boolean {
  return Object.entries(volumes).some(
    ([source, settings]) => settings.isExternal && mayMatchVolume(source, name),
  );
}

/**
 * Whether a mount names an engine volume that no task may create: an external one, or the existing
 * one that a PersistentVolume refers to.
 */
export function mustExistAlready(spec: ServiceSpec, mount: StorageMount): boolean {
  if (mount.kind !== "volume") return false;
  if (mount.binding === undefined) return isExternalVolume(spec, mount.name);
  return mount.binding.volume.record.provisioner === undefined && mount.spec?.driver === undefined;
}

const mountsByState = new WeakMap<ClusterState, readonly StorageMount[]>();

/** The storage of every replica of every service, whether or not it has a task now. */
export function allStorageMounts(state: ClusterState): readonly StorageMount[] {
  return mountsByState.getOrInsertComputed(state, () =>
    [...state.services.values()].flatMap(({ spec }) => serviceStorageMounts(state, spec)),
  );
}

export function serviceStorageMounts(
  state: ClusterState,
  spec: ServiceSpec,
): readonly StorageMount[] {
  const hasStorage =
    storageWithoutClaims(state, spec, spec.template, 1).length > 0 ||
    listBoundSlots(state, spec).length > 0 ||
    claimSpecsOf(spec.template).length > 0;
  if (!hasStorage) return [];
  const slots = new Set(Array.from({ length: slotCount(spec) }, (_, i) => i + 1));
  // After scaling down, the remaining slots may be any.
  for (const { slot } of tasksOf(state, serviceKeyOf(spec))) slots.add(slot);
  for (const slot of slotsWithData(state, spec).slice(0, slotCount(spec))) slots.add(slot);
  return [...slots].flatMap((slot) => replicaStorage(state, spec, spec.template, slot));
}

/** The slots that a service used last, or else those of the other users of its storage; in order. */
export function slotsWithData(state: StorageState, spec: ServiceSpec): readonly number[] {
  const [boundSlot = 1] = listBoundSlots(state, spec);
  const firstSlot = keepsAnonymousVolumes(spec) ? 1 : boundSlot;
  const used = storageWithoutClaims(state, spec, spec.template, firstSlot)
    .flatMap(({ name }) => state.storage?.get(name) ?? [])
    .flatMap(({ kind, isSingle, locations }) => (isSingle && kind !== "image" ? [] : locations))
    .filter(({ slot, users }) => slot !== perNodeSlot && users.length > 0);
  const own = used.filter(({ users }) => users.includes(serviceKeyOf(spec)));
  return [...new Set((own.length > 0 ? own : used).map(({ slot }) => slot))].sort((a, b) => a - b);
}

/** Whether the task can write to storage that outlives its containers. */
export function writesData(state: ClusterState, task: Task): boolean {
  return storageOfTask(state, task).some(
    ({ kind, name, isWritten }) =>
      isWritten && (kind !== "image" || state.storage?.has(name) === true),
  );
}
