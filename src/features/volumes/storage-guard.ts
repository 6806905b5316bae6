// Keeps a task from starting on missing or outdated data, and records where its storage is.

import {
  containerLabels,
  isAnonymousVolume,
  type ProbeOptions,
  type StorageState,
  type VolumeStore,
} from "../../agent/runtime/index.ts";
import type { Abortable, NodeId, ReadableCell } from "../../lib/index.ts";
import { networkShareId, storageKind } from "../../model/spec/index.ts";
import { originalSuffix } from "../../model/spec/storage/pool-names.ts";
import type { CommandOf } from "../../model/state/apply-result.ts";
import { findRehearsalHold } from "../../model/state/backups/rehearsal.ts";
import { recordDatabaseUse } from "../../model/state/databases/database-data.ts";
import {
  allStorageMounts,
  applyClaim,
  type ClusterState,
  type Command,
  describeLoss,
  expandVolumeName,
  findLocation,
  type ImageVolume,
  inCreationOrder,
  locationProblem,
  nodeName,
  type Observations,
  type Outcome,
  perNodeSlot,
  preview,
  reportedProbe,
  type StorageClaim,
  type StorageLocation,
  type StorageMount,
  sameValue,
  sourcesOf,
  statusOf,
  storageOfTask,
  type Task,
  tasksOf,
  tasksOnNode,
  templateOf,
} from "../../model/state/index.ts";

export type StorageGuardOptions = {
  readonly self: NodeId;
  readonly state: ReadableCell<ClusterState>;
  readonly observations: ReadableCell<Observations>;
  readonly submit: (command: Command, options: Abortable) => Promise<Outcome>;
  /** Absent in a runtime that mounts nothing. */
  readonly store: Pick<VolumeStore, "probe" | "users" | "find"> | undefined;
  /** Whether this host's disk went back in time while it belonged to that node. */
  readonly wasFormerDiskStale?: (node: NodeId, options: Abortable) => Promise<boolean>;
  /** Whether it did so while it belonged to any former node. */
  readonly wasDiskEverStale?: (options: Abortable) => Promise<boolean>;
};

/** Compares this node's disk with the storage records: before each start, and in the background. */
export class StorageGuard {
  readonly #options: StorageGuardOptions;

  constructor(options: StorageGuardOptions) {
    this.#options = options;
  }

  /** Returns why a task must not start here, as a clause. Creates nothing and needs no quorum. */
  async check(task: Task, options: Abortable): Promise<string | undefined> {
    const { self, store } = this.#options;
    const state = this.#options.state.get();
    if (store === undefined) return undefined;
    for (const mount of storageOfTask(state, task)) {
      if (mount.isShared) continue;
      const { name } = mount;
      const found = await this.#probeMount(task, mount, options);
      // The scheduler does not know of a file server behind a path that has no record.
      const cause =
        findRehearsalHold(state, mount, found?.shareId) ??
        locationProblem(state, mount, self, found?.shareId);
      if (cause !== undefined) return cause;
      // Slots on one node share its files, so the locations of other slots count too.
      const here =
        state.storage?.get(name)?.locations.filter(({ nodeId }) => nodeId === self) ?? [];
      for (const location of here) {
        if (mount.kind === "image" && location.slot !== mount.slot) continue;
        if (location.lost || (await this.#isMissing(name, location, options))) {
          // Recorded first if possible, so that the scheduler does not count a failed start.
          await this.#verify(name, options).catch(() => undefined);
          return describeLoss(state, name, { lost: "missing", ...location });
        }
      }
      if (found?.isSuperseded) return describeSuperseded(name, nodeName(state, self));
      if (here.length === 0 && this.#isOutdated(mount, found)) {
        return `the copy of volume ${name} on ${nodeName(state, self)} is outdated`;
      }
      if (here.length === 0 && (await this.#isFromStaleDisk(mount, found, options)))
        return describeStaleCopy(name, nodeName(state, self));
    }
    return undefined;
  }

  /**
   * Commits the location of a task's new storage before the container can write to it. Storage
   * that is recorded already needs no quorum, unless a database's image changes. Returns the cause of a rejection.
   */
  async claim(task: Task, options: Abortable): Promise<string | undefined> {
    const { self, submit } = this.#options;
    const all = await this.#collectClaims(task, options);
    const state = this.#options.state.get();
    // Another node may have claimed the storage since the check.
    const cause = all.map((each) => this.#findProblem(each)).find(Boolean);
    if (cause !== undefined) return cause;
    const claims = all
      .filter(({ mount, claim }) => {
        const location = findLocation(state, mount, self);
        if (location === undefined || (claim.hasData && !location.hasData)) return true;
        return recordDatabaseUse(state, task, mount.name, location.database) !== location.database;
      })
      .map(({ claim }) => claim);
    const command = { kind: "claim_storage", taskId: task.id, claims } as const;
    if (changesNothing(state, command)) return undefined;
    const outcome = await submit(command, options);
    return outcome.kind === "rejected" ? outcome.message : undefined;
  }

  /** Reports data that has disappeared or returned, and records what running tasks use. */
  async reconcile(options: ProbeOptions): Promise<void> {
    const { self, state, observations } = this.#options;
    const tasks = inCreationOrder(state.get(), tasksOnNode(state.get(), self)).filter(
      (task) => task.desired === "running" && task.result === undefined,
    );
    const mounted = new Set(
      [
        ...allStorageMounts(state.get()),
        ...tasks.flatMap((task) => storageOfTask(state.get(), task)),
      ].map(({ name }) => name),
    );
    // One path that cannot be read must not keep the others from being recorded.
    const failures: unknown[] = [];
    const onError = (error: unknown) => void failures.push(error);
    for (const task of tasks) {
      if (statusOf(observations.get(), task)?.phase !== "running") continue;
      await this.#recordRunning(task, options).catch(onError);
    }
    const adopted = await this.#identifyAdoptedPaths(options);
    for (const [name, { locations }] of state.get().storage ?? []) {
      // A folder that is about to be deployed at its new path has not disappeared.
      const hasMoved = locations.some(({ identity }) => identity && adopted.has(identity));
      const isWatched =
        (mounted.has(name) && !hasMoved) || locations.some((each) => each.lost || each.replacement);
      if (isWatched) await this.#verify(name, options).catch(onError);
      await this.#identify(name, options).catch(onError);
    }
    if (failures.length > 0) throw failures[0];
  }

  /** The identities of the folders that a deploy uses in place here, and no task has claimed yet. */
  async #identifyAdoptedPaths(options: Abortable): Promise<ReadonlySet<string>> {
    const { self, state, store } = this.#options;
    const identities = new Set<string>();
    for (const [name, { kind, locations }] of state.get().storage ?? []) {
      if (kind !== "path") continue;
      if (!locations.some(({ nodeId, users }) => nodeId === self && users.length === 0)) continue;
      const found = await store?.probe(name, options).catch(() => undefined);
      if (found?.identity !== undefined) identities.add(found.identity);
    }
    return identities;
  }

  async #verify(name: string, options: Abortable): Promise<void> {
    const { self, submit } = this.#options;
    const state = this.#options.state.get();
    if (isLocked(state, name)) return;
    const locations = state.storage?.get(name)?.locations ?? [];
    const isFormer = ({ lost }: StorageLocation) => lost === "restored" || lost === "node_removed";
    // This host has rejoined, or is part of a restored cluster.
    const former = locations.find(
      (each) => isFormer(each) && each.nodeName === nodeName(state, self),
    );
    if (former !== undefined) {
      if (await this.#isMissing(name, former, options)) return;
      // Without an identity, the files may be those of a replica that has started here since.
      if (!former.identity && locations.some((each) => each.nodeId === self && !isFormer(each)))
        return;
      if (former.lost === "restored" && this.#mayHaveMoved(name)) return;
      // Older files look like the recorded ones, so only the operator may choose them.
      if (await this.#options.wasFormerDiskStale?.(former.nodeId, options)) return;
      await submit({ kind: "adopt_storage", name, nodeId: self, from: former.nodeId }, options);
      return;
    }
    const own = locations.filter((each) => each.nodeId === self && each.hasData && !isFormer(each));
    let isMissing = false;
    for (const location of own) isMissing ||= await this.#isMissing(name, location, options);
    const isStale = own.some(({ lost, replacement }) => (isMissing ? !lost : lost || replacement));
    if (isStale) await submit({ kind: "mark_storage", name, nodeId: self, isMissing }, options);
  }

  /** Records the identity of data that was moved or migrated here, before any task uses it. */
  async #identify(name: string, options: Abortable): Promise<void> {
    const { self, store, submit } = this.#options;
    const state = this.#options.state.get();
    const own = state.storage?.get(name)?.locations.filter(({ nodeId }) => nodeId === self) ?? [];
    if (isLocked(state, name) || own.some(({ lost }) => lost)) return;
    const unknown = own.flatMap((each) =>
      sourcesOf(name, each).filter(
        (source) => each.hasData && !withSourceIdentity(each, source).identity,
      ),
    );
    const identities = [];
    for (const source of new Set(unknown)) {
      const identity = (await store?.probe(source, options))?.identity;
      if (identity !== undefined) identities.push({ source, identity });
    }
    if (identities.length === 0) return;
    await submit(
      { kind: "mark_storage", name, nodeId: self, isMissing: false, identities },
      options,
    );
  }

  /** Whether a volume may have been moved to another node after the backup was taken. */
  #mayHaveMoved(name: string): boolean {
    const [state, observations] = [this.#options.state.get(), this.#options.observations.get()];
    const record = state.storage?.get(name);
    if (record?.kind !== "volume" && record?.kind !== "synced") return false;
    return [...state.nodes.values()]
      .filter((node) => !record.locations.some((each) => each.nodeName === node.name))
      .map((node) => reportedProbe(observations, node.id, name))
      .some((probe) => probe === undefined || (probe.isThere && !probe.isEmpty));
  }

  async #isMissing(name: string, location: StorageLocation, options: Abortable): Promise<boolean> {
    const { store } = this.#options;
    if (!location.hasData || store === undefined) return false;
    for (const source of sourcesOf(name, location)) {
      if (!holdsData(withSourceIdentity(location, source), await store.probe(source, options)))
        return true;
    }
    return false;
  }

  #isOutdated({ name, kind, slot, spec }: StorageMount, found: StorageState | undefined): boolean {
    const record = this.#options.state.get().storage?.get(name);
    if (!record?.hasOutdatedCopies || found === undefined || found.isEmpty) return false;
    if (kind !== "volume" || slot === perNodeSlot || storageKind(spec?.driver) !== "engine")
      return false;
    // Daemons that share an engine see each other's volumes.
    const observations = this.#options.observations.get();
    const shareIds = record.locations.map(
      ({ nodeId }) => reportedProbe(observations, nodeId, name)?.shareId,
    );
    return found.shareId === undefined || !shareIds.includes(found.shareId);
  }

  /**
   * Whether unrecorded files may be those of a clone or a reverted snapshot. No lost location makes
   * a task wait for them: a global service's goes with its node, and a clone never had one.
   */
  async #isFromStaleDisk(mount: StorageMount, found: StorageState | undefined, options: Abortable) {
    const { state, wasDiskEverStale } = this.#options;
    const { name, kind, spec, isRoaming } = mount;
    if (found === undefined || found.isEmpty || !state.get().storage?.has(name)) return false;
    // Only such a volume can be adopted, which is what ends the wait.
    const isAdoptable =
      kind === "volume" &&
      storageKind(spec?.driver) === "engine" &&
      !isRoaming &&
      !name.includes("{{");
    return isAdoptable && (await wasDiskEverStale?.(options)) === true;
  }

  /** Covers tasks that started before storage had records, and anonymous volumes, which only a start reveals. */
  async #recordRunning(task: Task, options: Abortable): Promise<void> {
    const { state, submit } = this.#options;
    const all = [
      ...(await this.#collectClaims(task, options)),
      ...(await this.#collectImageClaims(task, options)),
    ];
    const claims = all
      .filter((each) => each.mount.kind === "image" || this.#findProblem(each) === undefined)
      .filter(({ mount, claim }) => {
        const record = applyClaim(state.get(), task, mount, claim);
        return !sameValue(record, state.get().storage?.get(claim.name));
      })
      .map(({ claim }) => claim);
    const command = { kind: "claim_storage", taskId: task.id, claims } as const;
    if (!changesNothing(state.get(), command)) await submit(command, options);
  }

  #findProblem({ mount, claim }: MountClaim): string | undefined {
    return locationProblem(this.#options.state.get(), mount, this.#options.self, claim.shareId);
  }

  async #collectClaims(task: Task, options: Abortable): Promise<readonly MountClaim[]> {
    const { self, store } = this.#options;
    const state = this.#options.state.get();
    const claims: MountClaim[] = [];
    for (const mount of storageOfTask(state, task)) {
      const { name, kind, isWritten } = mount;
      const location = findLocation(state, mount, self);
      if (mount.isShared || kind === "image" || (mount.isRoaming && location === undefined))
        continue;
      if (kind === "path" && (!isWritten || store === undefined)) continue;
      const source = this.#sourceOf(task, mount);
      const found = await this.#probeMount(task, mount, options);
      // It belongs to a container of the pod that has not started yet.
      if (found === undefined && store !== undefined && !source.includes("{{")) continue;
      if (kind === "path" && found?.isEphemeral) continue;
      if (location?.nodeId === self && found && !holdsData(location, found) && location.hasData)
        continue;
      const isDurable = store !== undefined && storageKind(mount.spec?.driver) !== "memory";
      const claim = {
        name,
        hasData: isDurable && (isWritten || !found?.isEmpty),
        ...(source !== name && { source }),
        ...(found?.identity && { identity: found.identity }),
        ...(kind === "path" && found?.shareId && { shareId: found.shareId }),
      };
      claims.push({ mount, claim });
    }
    return claims;
  }

  async #collectImageClaims(task: Task, options: Abortable): Promise<readonly MountClaim[]> {
    const { store, observations } = this.#options;
    const state = this.#options.state.get();
    const mounts = storageOfTask(state, task);
    const mount = mounts.find(({ kind }) => kind === "image");
    if (mount === undefined || store === undefined) return [];
    const known = imageVolumesOf(state, task);
    const holdsVolumes = statusOf(observations.get(), task)?.holdsVolumes === true;
    if (!holdsVolumes && known.length === 0) return [];
    // A task and its successor would overwrite each other's claims.
    if (
      tasksOf(state, task.service).some(
        ({ replaces, desired }) => replaces === task.id && desired === "running",
      )
    )
      return [];
    const attached: ImageVolume[] = [];
    for (const { volume: name, target, labels } of holdsVolumes ? await store.users(options) : []) {
      if (labels[containerLabels.taskId] !== task.id || mounts.some((each) => each.name === name))
        continue;
      const volume = await store.find(name, options);
      if (volume === undefined || !isAnonymousVolume(volume)) continue;
      // A volume inherited through `volumes_from` belongs to its source.
      const isOwn =
        volume.labels[containerLabels.service] === task.service ||
        known.some((each) => each.name === name);
      if (labels[containerLabels.hasVolumeSources] && !isOwn) continue;
      const identity = (await store.probe(name, options))?.identity;
      const container = recordedContainer(state, task, labels[containerLabels.container]);
      attached.push({ name, container, target, ...(identity && { identity }) });
    }
    // The container was removed since the last report.
    if (holdsVolumes && attached.length === 0) return [];
    const detached = known.map((volume) => ({ ...volume, isDetached: true as const }));
    const byTarget = new Map(
      [...detached, ...attached].map((each) => [`${each.container}:${each.target}`, each]),
    );
    const claim = { name: mount.name, hasData: true, imageVolumes: [...byTarget.values()] };
    return [{ mount, claim }];
  }

  async #probeMount(task: Task, mount: StorageMount, options: Abortable) {
    const source = this.#sourceOf(task, mount);
    if (mount.kind === "image" || source.includes("{{")) return undefined;
    return await this.#options.store?.probe(source, options);
  }

  #sourceOf({ service, slot, nodeId }: Task, { name }: StorageMount): string {
    const { services, nodes } = this.#options.state.get();
    const spec = services.get(service)?.spec;
    return spec === undefined
      ? name
      : expandVolumeName(name, spec, { slot, node: nodes.get(nodeId) });
  }
}

type MountClaim = { readonly mount: StorageMount; readonly claim: StorageClaim };

/** The rules of an earlier cluster version record less, and a node must not repeat its claim forever. */
function changesNothing(state: ClusterState, command: CommandOf<"claim_storage">): boolean {
  if (command.claims.length === 0) return true;
  const { state: after, outcome } = preview(state, command);
  if (outcome.kind === "rejected") return false;
  return command.claims.every(({ name }) =>
    sameValue(after.storage?.get(name), state.storage?.get(name)),
  );
}

function isLocked({ volumeLocks = [] }: ClusterState, name: string): boolean {
  return volumeLocks.some(({ volumes }) => volumes.includes(name));
}

/** A location with the identity of one of its sources. Each anonymous volume has its own. */
export function withSourceIdentity(location: StorageLocation, source: string): StorageLocation {
  const identity = location.imageVolumes?.find(({ name }) => name === source)?.identity;
  return identity === undefined ? location : { ...location, identity };
}

/** The anonymous volumes that are recorded for a task's slot on its node. */
export function imageVolumesOf(state: ClusterState, task: Task): readonly ImageVolume[] {
  const locations = state.storage?.get(task.service)?.locations ?? [];
  const location = locations.find(
    ({ slot, nodeId }) => slot === task.slot && nodeId === task.nodeId,
  );
  return (location?.imageVolumes ?? []).map((volume) => ({
    ...volume,
    container: recordedContainer(state, task, volume.container),
  }));
}

/** The main container is recorded without a name, so that it keeps its data when sidecars change. */
export function recordedContainer(state: ClusterState, task: Task, name = ""): string {
  const main = templateOf(state, task)?.pod?.main ?? state.services.get(task.service)?.spec.name;
  return name === main ? "" : name;
}

/**
 * Whether what a node found is the data of a location. An application may empty its directory, and
 * an operator may swap in another with files. But once the data is lost, only the same directory
 * ends the wait: a different one may be half restored, or newly initialized.
 */
export function holdsData(location: StorageLocation, found: StorageState | undefined): boolean {
  if (found === undefined || found.isSuperseded) return false;
  if (location.shareId === networkShareId) return found.shareId === networkShareId;
  if (location.identity === undefined || found.identity === undefined)
    return !(location.lost && found.isEmpty);
  return location.identity === found.identity || !(location.lost || found.isEmpty);
}

function describeStaleCopy(name: string, node: string): string {
  return `${node} has rejoined with an older disk, so its copy of volume ${name} may be outdated. To start on it anyway, run: skein volume adopt ${name} --node ${node}`;
}

/** Says why the original of a pooled volume cannot be used, and what to do. */
export function describeSuperseded(name: string, node: string): string {
  return `${node} still has the outdated files that volume ${name} had before it got a pool. They are listed as ${name}${originalSuffix}: export that volume if you need them, and remove it`;
}
