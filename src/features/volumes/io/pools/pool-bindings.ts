// The engine volumes through which containers reach a directory in a pool.

import { hash } from "node:crypto";
import { existsSync } from "node:fs";
import type { VolumeStore } from "../../../../agent/runtime/index.ts";
import { readMounts } from "../../../../agent/runtime/io/mount-table.ts";
import type { Abortable } from "../../../../lib/index.ts";
import { runTool } from "../../../../lib/io/run-tool.ts";
import { poolVolumePrefix } from "../../../../model/spec/storage/pool-names.ts";
import type { VolumeGroup } from "../../../../model/state/replication/volume-group.ts";

const hashLength = 8;

/**
 * A binding is a volume with `o=bind`. Unlike a bind mount, it gets the image's files while it is
 * empty, and fails if the pool is not mounted. Removing it deletes no data.
 */
export class PoolBindings {
  readonly #engine: VolumeStore;
  readonly #prefix: string;
  readonly #borrowed = new Set<string>();
  #loans = 0;

  constructor(engine: VolumeStore, dataDirectory: string) {
    this.#engine = engine;
    // Daemons may share an engine.
    this.#prefix = `${poolVolumePrefix}${shortHash(dataDirectory)}`;
  }

  /** Each epoch has its own, so that a mount which the engine still holds is never used again. */
  define({ id, epoch }: VolumeGroup, volume: string, path: string) {
    return this.#define(`${id} ${epoch}`, volume, path);
  }

  /** The volume for which an engine volume is a binding of this node. */
  volumeOf(name: string): string | undefined {
    if (!name.startsWith(this.#prefix)) return undefined;
    return name.slice(this.#prefix.length + hashLength + 1);
  }

  /** Creates a temporary binding, for the engine's archive API. */
  async borrow(path: string, options: Abortable) {
    this.#loans += 1;
    const definition = this.#define(String(this.#loans), "", path);
    const { name } = definition;
    this.#borrowed.add(name);
    const release = async () => {
      this.#borrowed.delete(name);
      // After a failure, the next sweep removes it.
      await this.#engine.remove(name, options).catch(() => undefined);
    };
    await this.#engine.create(definition, options).catch(async (error: unknown) => {
      await release();
      throw error;
    });
    return { name, [Symbol.asyncDispose]: release };
  }

  /** Removes the bindings of the selected volumes. Returns the directories of idle ones that stay. */
  async sweep(isSelected: (volume: string) => boolean, options: Abortable): Promise<string[]> {
    const selected = (await this.#engine.list(options)).filter(({ name }) => {
      const volume = this.volumeOf(name);
      return volume !== undefined && !this.#borrowed.has(name) && isSelected(volume);
    });
    const users = selected.length > 0 ? await this.#engine.users(options) : [];
    const idle: string[] = [];
    for (const { name, mountpoint } of selected) {
      const own = users.filter(({ volume }) => volume === name);
      if (own.length === 0)
        await this.#engine.remove(name, options).catch(() => idle.push(mountpoint));
      else if (!own.some(({ isRunning }) => isRunning)) idle.push(mountpoint);
    }
    options.signal.throwIfAborted();
    return idle;
  }

  /**
   * Frees data that is never mounted again. After a failed start, Docker 20.10 miscounts a volume's
   * users, and neither unmounts nor removes it until the engine restarts.
   */
  async release(volumes: readonly string[], options: Abortable): Promise<void> {
    const idle = await this.sweep((name) => volumes.includes(name), options);
    if (!idle.some((path) => existsSync(path))) return;
    for (const { at } of await readMounts()) if (idle.includes(at)) await runTool("umount", [at]);
  }

  #define(key: string, volume: string, device: string) {
    const name = `${this.#prefix}${shortHash(`${key} ${device}`)}-${volume}`;
    return { name, options: { type: "none", o: "bind", device } };
  }
}

function shortHash(text: string): string {
  return hash("sha256", text).slice(0, hashLength);
}
