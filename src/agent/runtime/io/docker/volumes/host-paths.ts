import { mkdtemp, rmdir } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Abortable } from "../../../../../lib/index.ts";
import { networkShareId } from "../../../../../model/spec/index.ts";
import type { ProbeOptions, StorageState } from "../../../volume-store.ts";
import { probePath } from "../../path-probe.ts";

const maxAgeMs = 300_000;
const maxCached = 1_000;

type EngineLookup = (path: string, options: Abortable) => Promise<boolean>;

/**
 * Probes paths on the engine's host. A containerized daemon has to ask the engine, which costs a
 * helper container and only reveals whether the path exists.
 */
export class HostPaths {
  readonly #engineHas: EngineLookup;
  readonly #cache = new Map<string, { readonly exists: boolean; readonly atMs: number }>();
  #seesHost: boolean | undefined;

  constructor(engineHas: EngineLookup) {
    this.#engineHas = engineHas;
  }

  async probe(path: string, options: ProbeOptions): Promise<StorageState | undefined> {
    this.#seesHost ??= await this.#sharesFileSystem(options);
    const local = await probePath(path, options);
    if (this.#seesHost && local !== "denied") return local;
    // The daemon's container has this path mounted from the same file server.
    if (local !== "denied" && local?.shareId === networkShareId) return local;
    let entry = options.allowsCached ? this.#cache.get(path) : undefined;
    if (entry === undefined || performance.now() - entry.atMs > maxAgeMs) {
      entry = { exists: await this.#engineHas(path, options), atMs: performance.now() };
      if (this.#cache.size >= maxCached) this.#cache.clear();
      this.#cache.set(path, entry);
    }
    return entry.exists ? {} : undefined;
  }

  /** Returns undefined if the test cannot run, as on a full disk. */
  async #sharesFileSystem(options: Abortable): Promise<boolean | undefined> {
    const marker = await mkdtemp(join(tmpdir(), "skein-")).catch(() => undefined);
    if (marker === undefined) return undefined;
    try {
      return await this.#engineHas(marker, options);
    } finally {
      await rmdir(marker);
    }
  }
}
