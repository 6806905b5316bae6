import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import {
  containerLabels,
  type Volume,
  type VolumeStore,
  type VolumeUser,
} from "../../../agent/runtime/index.ts";
import { ApiError, type VolumeView } from "../../../api/contract/index.ts";
import { rejectionError } from "../../../api/contract/problem.ts";
import { type Abortable, Cell } from "../../../lib/index.ts";
import {
  createDirectorySync,
  removeFileSync,
  writeFileInPlaceSync,
} from "../../../lib/io/atomic-file.ts";
import { runProgram } from "../../../lib/io/run-program.ts";
import { poolVolumePrefix } from "../../../model/spec/storage/pool-names.ts";
import { locationsOfVolume, maxProbeNameLength, nodeName } from "../../../model/state/index.ts";
import { groupOfVolume, locationOn } from "../../../model/state/replication/groups.ts";
import { isLeftoverCopy, removalRefusal } from "../deletion.ts";
import { describeSuperseded } from "../storage-guard.ts";
import { originalView, volumeView } from "../volume-views.ts";
import type { PooledVolumes } from "./pools/pooled-volumes.ts";
import { resolveOriginal, routeVolumes } from "./route-volumes.ts";
import type { VolumeDeps } from "./volume-deps.ts";

const maxOfferedPaths = 50;

type LazyPools = { isInUse(): boolean; load(): Promise<PooledVolumes> };

/** Lists and removes the volumes of this node, and tracks which are incomplete. */
export class LocalVolumes {
  /**
   * Host paths that this node has and another lacks, with the monotonic time of the offer in ms.
   */
  readonly offeredPaths = new Cell<ReadonlyMap<string, number>>(new Map());
  readonly #deps: VolumeDeps;
  readonly #marks: string;
  readonly #pooled: LazyPools | undefined;

  /** Without `pooled`, every name means a plain volume. */
  constructor(deps: VolumeDeps, pooled?: LazyPools) {
    this.#pooled = pooled;
    this.#deps = deps;
    this.#marks = join(deps.dataDirectory, "incomplete-volumes");
  }

  get node(): string {
    return nodeName(this.#deps.state.get(), this.#deps.self);
  }

  /** Takes the names by which users know volumes. */
  get store(): VolumeStore {
    const [engine, pooled] = [this.#engine, this.#pooled];
    return pooled ? routeVolumes(engine, this.#deps, pooled.load) : engine;
  }

  get #engine(): VolumeStore {
    const { volumes } = this.#deps.runtime;
    if (volumes !== undefined) return volumes;
    throw new ApiError(
      "invalid",
      `${this.node} runs no container engine, so it has no volumes. Choose another node.`,
    );
  }

  /** Lists all volumes, or only the named one. */
  async views(name: string | undefined, options: Abortable): Promise<VolumeView[]> {
    if (this.#deps.runtime.volumes === undefined) return [];
    const pooled = this.#pooled?.isInUse() ? await this.#pooled.load() : undefined;
    await pooled?.markOriginals(options);
    const copies = (await pooled?.views(name, options)) ?? [];
    const plain = (await this.#plainViews(name, options))
      .filter(
        (view) => view.name === (name ?? view.name) && !view.name.startsWith(poolVolumePrefix),
      )
      .filter((view) => !copies.some((copy) => copy.name === view.name));
    return [...copies, ...plain];
  }

  async #plainViews(name: string | undefined, options: Abortable): Promise<VolumeView[]> {
    const engine = this.#engine;
    const found =
      name === undefined
        ? await engine.list(options)
        : [await engine.find(await resolveOriginal(engine, name, options), options)];
    // A mark blocks tasks even if its volume is gone, so it is listed to let the user remove it.
    const lost = this.#listIncomplete()
      .filter((each) => each === (name ?? each) && !found.some((volume) => volume?.name === each))
      .map((name) => ({ name, driver: "local", options: {}, labels: {}, mountpoint: "" }));
    const users = Map.groupBy(await engine.users(options), ({ volume }) => volume);
    const volumes = [...found, ...lost].filter((each) => each !== undefined);
    return await Array.fromAsync(volumes, (each) =>
      this.#buildView(each, users.get(each.name) ?? [], options),
    );
  }

  /** @throws Error unless this node has the volume's current and complete data. */
  async requireCurrent(name: string, options: Abortable): Promise<VolumeView> {
    const [view] = await this.views(name, options);
    if (view === undefined || view.status === "lost")
      throw new Error("Its data is missing. Restore or reset the volume.");
    if (view.status === "incomplete")
      throw new Error("It is an incomplete copy. Repeat the copy or import.");
    if (isLeftoverCopy(view)) throw new Error("It is no longer the current copy.");
    return view;
  }

  /** @throws ApiError `conflict` if the volume is in use. */
  async remove(name: string, options: Abortable): Promise<void> {
    const { state, self, catchUp, submit, recordEvent } = this.#deps;
    await catchUp(options);
    const [view] = await this.views(name, options);
    if (view === undefined)
      throw new ApiError("not_found", `${this.node} has no volume ${name}. See: skein volume ls`);
    const subject = `The volume ${name} on ${this.node}`;
    const lock = state.get().volumeLocks?.find(({ volumes }) => volumes.includes(name));
    if (lock !== undefined)
      throw new ApiError(
        "conflict",
        `${subject} is being ${lock.purpose}. Try again when that has finished.`,
      );
    const refusal =
      (view.services.length > 0 || view.heldBy || view.role) &&
      removalRefusal([view], { hasNode: true });
    if (refusal) throw new ApiError("conflict", refusal);
    await this.erase(name, options);
    // In a pool, the files stay until the volume is forgotten, which also ends the mark.
    if (view.role === undefined) await this.markComplete(name);
    recordEvent("VolumeRemoved", name, `${subject} was removed.`);
    const outcome = await submit({ kind: "forget_volume", volume: name, nodeId: self }, options);
    if (outcome.kind === "rejected" && view.role) throw rejectionError(outcome);
  }

  async erase(name: string, options: Abortable): Promise<void> {
    const original = await resolveOriginal(this.#engine, name, options);
    if (original !== name) {
      await new LocalVolumes(this.#deps).erase(original, options);
      // The original also kept the engine from creating an empty volume of its name.
      if (this.#pooled?.isInUse())
        await (await this.#pooled.load()).supersedeName(original, options);
      return;
    }
    await this.removeExitedContainers(name, options);
    await this.store.remove(name, options);
  }

  isPooled(name: string): boolean {
    return this.#epochOf(name) !== "";
  }

  /** The volumes through which to fill one. Lost data of a pool is replaced by a plain volume. */
  async forFilling(name: string, options: Abortable): Promise<LocalVolumes> {
    const { state, self, catchUp } = this.#deps;
    if (this.#pooled?.isInUse()) await catchUp(options);
    const isReplaced =
      groupOfVolume(state.get(), name) &&
      (!this.isPooled(name) || locationOn(state.get(), name, self)?.lost);
    const local = isReplaced ? new LocalVolumes(this.#deps) : this;
    const found = await local.store.find(name, options);
    if (!found?.isSuperseded) return local;
    throw new ApiError("conflict", `${describeSuperseded(found.name, this.node)}.`);
  }

  /** Marks a volume incomplete, and deletes its files in place. A pool keeps them in a snapshot. */
  async empty(
    { name, mountpoint }: Volume,
    neededBytes: number,
    options: Abortable,
  ): Promise<void> {
    if (this.isPooled(name))
      await (await this.#pooled?.load())?.prepareFill(name, neededBytes, options);
    await this.markIncomplete(name);
    await runProgram(["find", "-H", mountpoint, "-mindepth", "1", "-delete"], options);
  }

  /** Removes the exited task containers that would keep the engine from removing the volume. */
  async removeExitedContainers(name: string, options: Abortable): Promise<void> {
    const users = (await this.store.users(options)).filter(({ volume }) => volume === name);
    const user = users.find(({ isOwn, isRunning }) => isRunning || !isOwn);
    if (user !== undefined) {
      throw new ApiError(
        "conflict",
        `The container ${user.name} on ${this.node} mounts the volume ${name}. Remove the container first.`,
      );
    }
    for (const { containerId } of users) {
      await this.#deps.runtime.remove(containerId, { onlyIfStopped: true, signal: options.signal });
    }
  }

  /**
   * Whether this node has a host path. If so, its reports advertise it, so the task is placed here.
   */
  async offerPath(path: string, options: Abortable): Promise<boolean> {
    const { runtime, clock } = this.#deps;
    if (!(await runtime.volumes?.hasPath(path, options))) return false;
    const earlier = [...this.offeredPaths.get()].slice(1 - maxOfferedPaths);
    if (path.length <= maxProbeNameLength)
      this.offeredPaths.set(new Map(earlier).set(path, clock.monotonic()));
    return true;
  }

  isOwn({ labels }: Volume): boolean {
    return labels[containerLabels.clusterId] === this.#deps.state.get().clusterId;
  }

  /** The mark is a file, because it must survive the daemon and volume labels are immutable. */
  isIncomplete(name: string): boolean {
    const path = this.#markPath(name);
    return existsSync(path) && readFileSync(path, "utf8") === this.#epochOf(name);
  }

  async markIncomplete(name: string): Promise<void> {
    await this.#deps.beforeFilling(name, this.#deps);
    createDirectorySync(this.#marks);
    // In place: a temporary file would be listed as the mark of another volume.
    if (!this.isIncomplete(name)) writeFileInPlaceSync(this.#markPath(name), this.#epochOf(name));
  }

  async markComplete(name: string): Promise<void> {
    removeFileSync(this.#markPath(name));
  }

  #listIncomplete(): readonly string[] {
    const names = existsSync(this.#marks) ? readdirSync(this.#marks).map(decodeURIComponent) : [];
    return names.filter((name) => this.isIncomplete(name));
  }

  /** Empty for a plain volume. A mark in a pool ends with its epoch, since no snapshot has those files. */
  #epochOf(name: string): string {
    const group = this.#pooled && groupOfVolume(this.#deps.state.get(), name);
    return group?.primary === this.#deps.self ? `${group.id} ${group.epoch}` : "";
  }

  #markPath(name: string): string {
    return join(this.#marks, encodeURIComponent(name));
  }

  async #buildView(volume: Volume, users: readonly VolumeUser[], options: Abortable) {
    const { state, self } = this.#deps;
    const { name } = volume;
    if (volume.isSuperseded)
      return originalView(state.get(), self, { volume, users, isIncomplete: false });
    const hasIdentity = locationsOfVolume(state.get(), name).some(
      ({ nodeId, identity }) => nodeId === self && identity !== undefined,
    );
    const probe = hasIdentity ? await this.#engine.probe(name, options) : undefined;
    return volumeView(state.get(), self, {
      volume,
      users,
      probe,
      isIncomplete: this.isIncomplete(name),
    });
  }
}
