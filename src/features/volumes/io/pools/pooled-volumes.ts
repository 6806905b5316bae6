// Presents the directories in this node's pools as volumes.

import { dirname } from "node:path";
import type { StorageState, Volume, VolumeDefinition } from "../../../../agent/runtime/index.ts";
import { ApiError, type VolumeView } from "../../../../api/contract/index.ts";
import type { Abortable } from "../../../../lib/index.ts";
import { originalSuffix, poolVolumePrefix } from "../../../../model/spec/storage/pool-names.ts";
import { findRestoreOfData } from "../../../../model/state/backups/restores.ts";
import { nodeName } from "../../../../model/state/index.ts";
import {
  groupOfVolume,
  locationOn,
  snapshotName,
} from "../../../../model/state/replication/groups.ts";
import type { VolumeGroup } from "../../../../model/state/replication/volume-group.ts";
import { orphanView, pooledView, pooledVolume, volumesPooledOn } from "../../pool-views.ts";
import { hasPooledCopy } from "../../volume-views.ts";
import type { NamedVolumes } from "../route-volumes.ts";
import { markOriginals, supersedeName } from "./plain-names.ts";
import type { PoolContext } from "./pool-context.ts";

export class PooledVolumes implements NamedVolumes {
  readonly #context: PoolContext;

  constructor(context: PoolContext) {
    this.#context = context;
  }

  /** Only the primary has the volume. */
  async find(name: string, options: Abortable): Promise<Volume | undefined> {
    const { state, self, pools } = this.#context;
    const group = groupOfVolume(state.get(), name);
    if (group?.primary !== self || !group.isActive) return undefined;
    const live = await pools.findLive(group.id, options);
    if (live?.epoch !== group.epoch) return undefined;
    return { ...pooledVolume(state.get(), name), mountpoint: live.pathOf(name) };
  }

  /** Only a conversion creates one. */
  create({ name }: VolumeDefinition, options: Abortable): Promise<Volume> {
    return this.#require(name, options);
  }

  /** The engine does not measure it. Node reports have the usage of the whole pool. */
  async size(): Promise<undefined> {
    return undefined;
  }

  async users(options: Abortable) {
    const { state, self, engine, bindings } = this.#context;
    const rename = (name: string) =>
      bindings.volumeOf(name) ??
      (hasPooledCopy(state.get(), name, self) ? name + originalSuffix : name);
    return (await engine.users(options)).map((user) => ({ ...user, volume: rename(user.volume) }));
  }

  /** The identity is the group's, because inodes change with each epoch and node. */
  async probe(name: string, options: Abortable): Promise<StorageState | undefined> {
    const { state } = this.#context;
    const group = groupOfVolume(state.get(), name);
    if (group === undefined) return undefined;
    const found = await this.#inspect(group, name, options);
    const now = groupOfVolume(state.get(), name);
    if (now?.epoch !== group.epoch) return await this.probe(name, options);
    return found && { ...found, identity: `pool:${group.id}` };
  }

  async #inspect(
    { id, epoch, primary, isActive }: VolumeGroup,
    name: string,
    options: Abortable,
  ): Promise<StorageState | undefined> {
    const { state, self, pools, engine } = this.#context;
    if (primary !== self && state.get().nodes.has(primary)) return undefined;
    if (primary === self && (await pools.findDamage(id, options)) !== undefined) return undefined;
    const live = await pools
      .findLive(id, options)
      .catch(() => void options.signal.throwIfAborted());
    if (live?.epoch === epoch && isActive)
      return (await engine.probe(live.pathOf(name), options)) && {};
    // Until the pool is mounted and the epoch is active, there is no evidence against the record.
    if (primary === self) return locationOn(state.get(), name, self)?.lost ? undefined : {};
    // A restored record is older than this data. Reporting it keeps other nodes from adopting theirs.
    return live && live.epoch > epoch ? { isSuperseded: true } : undefined;
  }

  /** The data of a member is deleted by the replicators, once the cluster has forgotten it. */
  async remove(name: string, options: Abortable): Promise<void> {
    const { pools, bindings } = this.#context;
    const orphan = await this.#findOrphan(name, options);
    if (orphan) await pools.removeOrphan(orphan.group, options);
    else await bindings.sweep((volume) => volume === name, options);
  }

  async *read(name: string, options: Abortable & { readonly path?: string }) {
    const { engine, bindings } = this.#context;
    using pins = new DisposableStack();
    const path = await this.#pinForReading(name, pins, options);
    await using binding = await bindings.borrow(path, this.#context);
    yield* engine.read(binding.name, options);
  }

  async #pinForReading(name: string, pins: DisposableStack, options: Abortable): Promise<string> {
    const { state, pools, isIncomplete } = this.#context;
    const orphan = await this.#findOrphan(name, options);
    if (orphan) {
      const newest = (await pools.listSnapshots(orphan.group, options)).at(-1);
      const tree =
        (await pools.findLive(orphan.group, options)) ??
        pins.use(await pools.pinSnapshot(orphan.group, newest && snapshotName(newest), options));
      return dirname(tree.pathOf(name));
    }
    const { mountpoint, group } = await this.#require(name, options);
    // An import reads back what it wrote, and no snapshot is taken until it has.
    const isLocked = state.get().volumeLocks?.some(({ volumes }) => volumes.includes(name));
    if (isLocked && group.volumes.some(isIncomplete)) return mountpoint;
    return pins.use(await pools.pinSnapshot(group.id, undefined, options)).pathOf(name);
  }

  async write(name: string, archive: AsyncIterable<Uint8Array>, options: Abortable) {
    const { engine, bindings } = this.#context;
    const { mountpoint } = await this.#require(name, options);
    await using binding = await bindings.borrow(mountpoint, this.#context);
    await engine.write(binding.name, archive, options);
  }

  /** Makes room for the files that will replace a volume's, and keeps these in a held snapshot. */
  async prepareFill(name: string, sizeBytes: number, options: Abortable): Promise<void> {
    const { pools, isIncomplete } = this.#context;
    const { group } = await this.#require(name, options);
    await pools.reserve(group.id, sizeBytes, options);
    // The import that was interrupted has taken one.
    if (group.volumes.some(isIncomplete)) return;
    const restore = findRestoreOfData(this.#context.state.get(), name);
    const isKept = restore?.data.some((data) => data.group === group.id && data.keptSnapshot);
    if (!restore?.keepMs || !isKept) await pools.takeSnapshot(group.id, options);
  }

  /** The copies in this node's pools: all, or those of one volume. */
  async views(only: string | undefined, options: Abortable): Promise<readonly VolumeView[]> {
    const { state, self, pools, isIncomplete } = this.#context;
    const isChosen = (name: string) => name === (only ?? name);
    const users = await this.users(options);
    const views = await Array.fromAsync(
      volumesPooledOn(state.get(), self).filter(isChosen),
      async (name) =>
        pooledView(state.get(), self, name, {
          users: users.filter(({ volume }) => volume === name),
          isIncomplete: isIncomplete(name),
          isMissing: (await this.probe(name, options)) === undefined,
        }),
    );
    // A pool directory that is not mounted must not hide the plain volumes. The node reports it.
    const orphans = (await pools.listOrphans(options).catch(() => [])).map((pool) =>
      orphanView(nodeName(state.get(), self), pool),
    );
    return [...views, ...orphans.filter(({ name }) => isChosen(name))];
  }

  markOriginals(options: Abortable): Promise<void> {
    return markOriginals(this.#context, options);
  }

  supersedeName(name: string, options: Abortable): Promise<void> {
    return supersedeName(this.#context, name, options);
  }

  async #findOrphan(name: string, options: Abortable) {
    if (!name.startsWith(poolVolumePrefix)) return undefined;
    const orphans = await this.#context.pools.listOrphans(options);
    return orphans.find(({ group }) => name === poolVolumePrefix + group);
  }

  async #require(name: string, options: Abortable) {
    const { state, self } = this.#context;
    const volume = await this.find(name, options);
    const group = groupOfVolume(state.get(), name);
    if (volume && group) return { ...volume, group };
    throw new ApiError(
      "conflict",
      name.startsWith(poolVolumePrefix)
        ? `The volume name ${name} is reserved. Choose one that does not begin with ${poolVolumePrefix}.`
        : `${nodeName(state.get(), self)} does not have the current data of volume ${name}. See: skein volume ls`,
    );
  }
}
