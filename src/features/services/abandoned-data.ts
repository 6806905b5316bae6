// Warns of, or refuses, a deploy that would leave a service's existing data behind.

import type { ServiceKey } from "../../lib/index.ts";
import {
  isJobMode,
  keepsAnonymousVolumes,
  mountsOf,
  repositoryOf,
  type ServiceSpec,
} from "../../model/spec/index.ts";
import { claimMounts } from "../../model/state/claims/claim-mounts.ts";
import {
  type ClusterState,
  describeData,
  locationNodeName,
  replicaStorage,
  type StorageLocation,
  type StorageMount,
  serviceKeyOf,
  storageOf,
} from "../../model/state/index.ts";
import { listBoundSlots, listFolderTargets } from "../../model/state/volumes/storage-mounts.ts";
import { describeMount } from "./describe-mount.ts";
import type { Finding } from "./review/finding.ts";

/** Recorded data that a service will no longer see. */
type Abandoned = {
  readonly name: string;
  readonly locations: readonly StorageLocation[];
  /** Where it was mounted. Unknown once the service that declared it is removed. */
  readonly target?: string | undefined;
};

/** Warns where `specs` start on new storage in place of recorded data, as after a rename. */
export function abandonedDataNotices(
  state: ClusterState,
  specs: readonly ServiceSpec[],
  removed: readonly ServiceSpec[],
): string[] {
  const submitted = new Set(specs.map(serviceKeyOf));
  const orphans = [...state.services].flatMap(([key, { spec }]) =>
    submitted.has(key) ? [] : spec,
  );
  const orphansIn = Map.groupBy(orphans, ({ namespace }) => namespace);
  const usedStorage = groupStorageByUser(state);
  const notices = specs.flatMap((spec) => {
    const own = state.services.get(serviceKeyOf(spec))?.spec;
    const neighbours = orphansIn.get(spec.namespace) ?? [];
    const predecessors = own ? [own] : neighbours.filter((old) => mayBeRenamed(old, spec));
    const replaced = own ? [own] : removed.filter((old) => mayBeRenamed(old, spec));
    return [
      ...replaced.flatMap((old) => changedMounts(state, old, spec)),
      ...(own ? [] : changedWhileDown(state, spec, usedStorage.get(serviceKeyOf(spec)))),
      ...[spec, ...predecessors].flatMap((old) => anonymousVolumes(state, old, spec)),
    ].flatMap((data) => describeAbandoned(state, spec, data) ?? []);
  });
  return [...new Set(notices)];
}

/** Warns of recorded anonymous volumes that `spec` treats as scratch space. */
export function unboundDataNotices(state: ClusterState, spec: ServiceSpec): string[] {
  if (isBound(state, spec)) return [];
  const key = serviceKeyOf(spec);
  const cause = explainScratchVolumes(spec);
  return recordedVolumes(state, spec)
    .filter(({ isDetached }) => !isDetached)
    .map(
      ({ name, target, node }) =>
        `${key} ${cause}, so it is no longer bound to its anonymous volume ${name} on ${node}: new tasks may start with an empty ${target}. ${remedy}`,
    );
}

/**
 * Returns the refusal, if `spec` turns on blue-green updates for a service that is bound to its
 * anonymous volumes. The new task would run beside the old one, and so could not inherit them.
 */
export function findBlueGreenConflict(state: ClusterState, spec: ServiceSpec): Finding | undefined {
  if (spec.update.strategy?.kind !== "blue-green") return undefined;
  const key = serviceKeyOf(spec);
  const deployed = state.services.get(key)?.spec;
  if (deployed === undefined || !isBound(state, deployed)) return undefined;
  const volume = recordedVolumes(state, spec).find(({ isDetached }) => !isDetached);
  if (volume === undefined) return undefined;
  const { target, node } = volume;
  return {
    kind: "error",
    code: "conflict",
    message: `${key} cannot change to blue-green updates: each would start it with an empty ${target}, in place of its anonymous volume on ${node}. To keep the data, stay with rolling updates. If it is only scratch space, mount a \`tmpfs\` there, or remove the service first.`,
  };
}

/**
 * Returns the refusal, if a new synced folder takes the place of one with data. Under Compose the
 * files would have moved with the local folder, but here they are in a volume named after its path.
 */
export function findMovedFolder(
  state: ClusterState,
  spec: ServiceSpec,
  { specs, removed }: Record<"specs" | "removed", readonly ServiceSpec[]>,
): Finding | undefined {
  const renamed = state.services.has(serviceKeyOf(spec))
    ? []
    : removed.filter((old) => mayBeRenamed(old, spec));
  return (
    findReplacedFolder(state, spec, serviceKeyOf(spec), [spec]) ??
    // Another service may have succeeded the removed one, and kept its folder.
    renamed.map((old) => findReplacedFolder(state, spec, serviceKeyOf(old), specs)).find(Boolean)
  );
}

/** @param heirs the services that may go on using the folders that the service `key` has written to */
function findReplacedFolder(
  state: ClusterState,
  spec: ServiceSpec,
  key: ServiceKey,
  heirs: readonly ServiceSpec[],
): Finding | undefined {
  const kept = heirs.flatMap((heir) => mountsIn(state, heir));
  for (const mount of mountsIn(state, spec)) {
    const target = mount.spec?.target ?? "";
    if (mount.kind !== "synced" || dataOf(state, mount.name).length > 0) continue;
    for (const name of listReplacedFolders(state, key, mount)) {
      const [location] = dataOf(state, name).filter(({ users }) => users.includes(key));
      if (location === undefined || kept.some((each) => each.name === name)) continue;
      const node = locationNodeName(state, location);
      const stop = state.services.has(key) ? `\`skein stop ${key}\`, then ` : "";
      const message = [
        `${mount.service} would start without its data: the files that ${key === mount.service ? "it" : key} has written to ${target} are in volume ${name}, and ${describeMount(mount)} gets a new volume.`,
        `To move them, run ${stop}this, and deploy again: skein volume export ${name} - --node ${node} | skein volume import ${mount.name} - --node ${node}`,
        "To start without them, mount the old path at another target for one deploy.",
      ].join("\n  ");
      return { kind: "error", code: "conflict", message };
    }
  }
  return undefined;
}

/** The volumes of the synced folders that a service has at a mount's target, or had until `down`. */
function listReplacedFolders(
  state: ClusterState,
  key: ServiceKey,
  mount: StorageMount,
): readonly string[] {
  const target = mount.spec?.target ?? "";
  const deployed = state.services.get(key)?.spec;
  if (deployed !== undefined)
    return mountsIn(state, deployed)
      .filter((each) => each.kind === "synced" && listFolderTargets([each]).includes(target))
      .map(({ name }) => name);
  // The change to this folder was accepted before the removal.
  if (storageOf(state).has(mount.name)) return [];
  return [...storageOf(state)].flatMap(([name, { kind, targets }]) =>
    kind === "synced" && targets?.includes(target) ? name : [],
  );
}

function isBound(state: ClusterState, spec: ServiceSpec): boolean {
  return keepsAnonymousVolumes(spec) || listBoundSlots(state, spec).length > 0;
}

function explainScratchVolumes({ template, update }: ServiceSpec): string {
  if (template.sandbox) return "is a Kubernetes workload";
  return update.strategy?.kind === "blue-green"
    ? "uses blue-green updates"
    : "may run several tasks";
}

/** Warns of anonymous volumes that a running service has lost, as when its image moved a `VOLUME`. */
export function detachedDataNotices(state: ClusterState, spec: ServiceSpec): string[] {
  const key = serviceKeyOf(spec);
  return recordedVolumes(state, spec)
    .filter(({ isDetached }) => isDetached)
    .map(
      ({ name, target, node }) =>
        `${key} no longer mounts an anonymous volume at ${target}, and leaves ${describeData(name)} behind on ${node}. A rollback to a revision that mounted it brings it back. See: skein history ${key}`,
    );
}

/** A service's anonymous volumes, without those that a declared mount replaces. */
function recordedVolumes(state: ClusterState, spec: ServiceSpec) {
  return dataOf(state, serviceKeyOf(spec)).flatMap((location) =>
    (location.imageVolumes ?? [])
      .filter(({ target }) => !isCovered(spec, target))
      .map((volume) => ({ ...volume, node: locationNodeName(state, location) })),
  );
}

function isCovered({ template }: ServiceSpec, target: string): boolean {
  return mountsOf(template).some(
    (mount) => mount.target === target && (mount.source !== undefined || mount.kind === "tmpfs"),
  );
}

function hasNewStorage(state: ClusterState, spec: ServiceSpec): boolean {
  // A claim may arrive after its workload, and gets a storage record before it has data.
  const hasUnboundClaim = claimMounts(state, spec, spec.template, 1).some(({ volume }) => !volume);
  const isNew = ({ name, binding }: StorageMount) =>
    binding ? dataOf(state, name).length === 0 : !storageOf(state).has(name);
  return hasUnboundClaim || mountsIn(state, spec).some((mount) => mount.isWritten && isNew(mount));
}

function mayBeRenamed(old: ServiceSpec, spec: ServiceSpec): boolean {
  return (
    old.namespace === spec.namespace &&
    !isJobMode(spec.mode) &&
    repositoryOf(old.template.image) === repositoryOf(spec.template.image)
  );
}

function changedMounts(state: ClusterState, old: ServiceSpec, spec: ServiceSpec): Abandoned[] {
  const mounts = mountsIn(state, spec);
  return mountsIn(state, old)
    .filter(({ name }) => !mounts.some((mount) => mount.name === name))
    .map(({ name, spec: mount }) => ({
      name,
      locations: dataOf(state, name),
      target: mount?.target,
    }));
}

/** The names of the records that each service has used, without anonymous volumes. */
function groupStorageByUser(state: ClusterState): ReadonlyMap<string, readonly string[]> {
  const names = new Map<string, string[]>();
  for (const [name, { kind, locations }] of storageOf(state)) {
    if (kind === "image") continue;
    for (const user of new Set(locations.flatMap(({ users }) => users)))
      names.getOrInsert(user, []).push(name);
  }
  return names;
}

/** Without the old spec, the storage records still show what a service of this name used. */
function changedWhileDown(
  state: ClusterState,
  spec: ServiceSpec,
  used: readonly string[] = [],
): Abandoned[] {
  const mounts = mountsIn(state, spec);
  if (!hasNewStorage(state, spec)) return [];
  return used
    .filter((name) => !mounts.some((mount) => mount.name === name))
    .map((name) => ({
      name,
      locations: dataOf(state, name).filter(
        ({ users, slot }) => slot <= 1 && users.includes(serviceKeyOf(spec)),
      ),
    }));
}

/** Anonymous volumes belong to a service's name, and are overridden by a declared mount. */
function anonymousVolumes(state: ClusterState, old: ServiceSpec, spec: ServiceSpec): Abandoned[] {
  return dataOf(state, serviceKeyOf(old)).flatMap((location) =>
    (location.imageVolumes ?? [])
      .filter(
        ({ isDetached, target }) =>
          !isDetached && (old.name !== spec.name || isCovered(spec, target)),
      )
      .map(({ name, target }) => ({ name, target, locations: [location] })),
  );
}

/**
 * Warns of a possible rename after `down`, when it is unknown which new service is the successor.
 */
export function renamedWhileDownNotices(
  state: ClusterState,
  specs: readonly ServiceSpec[],
): string[] {
  const namespaces = new Set(specs.map(({ namespace }) => namespace));
  for (const { spec } of state.services.values()) namespaces.delete(spec.namespace);
  if (namespaces.size === 0) return [];
  const data = [...storageOf(state)].flatMap(([name, { kind }]) =>
    dataOf(state, name).map((location) => {
      const isAnonymous = kind === "image";
      const users: readonly string[] = isAnonymous ? [name] : location.users;
      return { name, location, isAnonymous, users };
    }),
  );
  const known = new Set(data.flatMap(({ users }) => users));
  const added = specs.filter(
    (spec) => namespaces.has(spec.namespace) && !known.has(serviceKeyOf(spec)),
  );
  const present = new Set<string>([...specs.map(serviceKeyOf), ...state.services.keys()]);
  const mounted = new Set(specs.flatMap((spec) => mountsIn(state, spec)).map(({ name }) => name));
  const notices = data.flatMap(({ name, location, isAnonymous, users }) => {
    if (mounted.has(name) || users.some((user) => present.has(user))) return [];
    const successors = added.filter((spec) =>
      isAnonymous ? !isJobMode(spec.mode) : hasNewStorage(state, spec),
    );
    const user = users.find((key) =>
      successors.some(({ namespace }) => key.startsWith(`${namespace}/`)),
    );
    if (user === undefined) return [];
    return `${describeData(name)} stays unused on ${locationNodeName(state, location)}. If ${isAnonymous ? "that service" : user} was renamed, it starts empty. ${remedy}`;
  });
  return [...new Set(notices)];
}

const remedy =
  "To keep using the data, undo the change, or export and import it. See: skein volume ls";

function describeAbandoned(
  state: ClusterState,
  spec: ServiceSpec,
  { name, locations, target }: Abandoned,
): string | undefined {
  const next = mountsIn(state, spec).find((mount) => mount.spec?.target === target);
  if (locations.length === 0 || (next && dataOf(state, next.name).length > 0)) return undefined;
  const nodes = [...new Set(locations.map((each) => locationNodeName(state, each)))].sort();
  const storage = `${next ? describeMount(next) : "new storage"}${target ? ` at ${target}` : ""}`;
  return `${serviceKeyOf(spec)} starts with ${storage}, which may be empty, and leaves ${describeData(name)} behind on ${nodes.join(", ")}. ${remedy}`;
}

/** The first replica stands for all. Anonymous volumes have their own rules. */
function mountsIn(state: ClusterState, spec: ServiceSpec) {
  return replicaStorage(state, spec, spec.template, 1).filter(({ kind }) => kind !== "image");
}

function dataOf(state: ClusterState, name: string): readonly StorageLocation[] {
  return (
    storageOf(state)
      .get(name)
      ?.locations.filter(({ hasData }) => hasData) ?? []
  );
}
