import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import {
  containerLabels,
  type Volume,
  type VolumeStore,
  type VolumeUser,
} from "../../../agent/runtime/index.ts";
import { ApiError, type VolumeView } from "../../../api/contract/index.ts";
import { type Abortable, Cell } from "../../../lib/index.ts";
import {
  createDirectorySync,
  removeFileSync,
  writeFileInPlaceSync,
} from "../../../lib/io/atomic-file.ts";
import {
  locationsOfVolume,
  maxProbeNameLength,
  nodeName,
  volumeLocationNodes,
} from "../../../model/state/index.ts";
import { isLeftoverCopy, removalRefusal } from "../deletion.ts";
import { volumeView } from "../volume-views.ts";
import type { VolumeDeps } from "./volume-deps.ts";

const maxOfferedPaths = 50;

/** Lists and removes the volumes of this node, and tracks which are incomplete. */
export class LocalVolumes {
  /**
   * Host paths that this node has and another lacks, with the monotonic time of the offer in ms.
   */
  readonly offeredPaths = new Cell<ReadonlyMap<string, number>>(new Map());
  readonly #deps: VolumeDeps;
  readonly #marks: string;

  constructor(deps: VolumeDeps) {
    this.#deps = deps;
    this.#marks = join(deps.dataDirectory, "incomplete-volumes");
  }

  get node(): string {
    return nodeName(this.#deps.state.get(), this.#deps.self);
  }

  get store(): VolumeStore {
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
    const found =
      name === undefined ? await this.store.list(options) : [await this.store.find(name, options)];
    // A mark blocks tasks even if its volume is gone, so it is listed to let the user remove it.
    const lost = this.#listIncomplete()
      .filter((each) => each === (name ?? each) && !found.some((volume) => volume?.name === each))
      .map((name) => ({ name, driver: "local", options: {}, labels: {}, mountpoint: "" }));
    const users = Map.groupBy(await this.store.users(options), ({ volume }) => volume);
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
      (view.services.length > 0 || view.heldBy) && removalRefusal([view], { hasNode: true });
    if (refusal) throw new ApiError("conflict", refusal);
    await this.erase(name, options);
    await this.markComplete(name);
    recordEvent("VolumeRemoved", name, `${subject} was removed.`);
    if (state.get().storage !== undefined || volumeLocationNodes(state.get(), name).has(self)) {
      await submit({ kind: "forget_volume", volume: name, nodeId: self }, options);
    }
  }

  async erase(name: string, options: Abortable): Promise<void> {
    await this.removeExitedContainers(name, options);
    await this.store.remove(name, options);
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
    return existsSync(this.#markPath(name));
  }

  async markIncomplete(name: string): Promise<void> {
    await this.#deps.beforeFilling(name, this.#deps);
    createDirectorySync(this.#marks);
    // In place: a temporary file would be listed as the mark of another volume.
    writeFileInPlaceSync(this.#markPath(name), "");
  }

  async markComplete(name: string): Promise<void> {
    removeFileSync(this.#markPath(name));
  }

  #listIncomplete(): readonly string[] {
    return existsSync(this.#marks) ? readdirSync(this.#marks).map(decodeURIComponent) : [];
  }

  #markPath(name: string): string {
    return join(this.#marks, encodeURIComponent(name));
  }

  async #buildView(volume: Volume, users: readonly VolumeUser[], options: Abortable) {
    const { state, self } = this.#deps;
    const { name } = volume;
    const hasIdentity = locationsOfVolume(state.get(), name).some(
      ({ nodeId, identity }) => nodeId === self && identity !== undefined,
    );
    const probe = hasIdentity ? await this.store.probe(name, options) : undefined;
    return volumeView(state.get(), self, {
      volume,
      users,
      probe,
      isIncomplete: this.isIncomplete(name),
    });
  }
}
