// Keeps downloaded archives on the node's disk, and evicts the least recently used.

import { hash } from "node:crypto";
import { mkdir, readdir, readFile, rm, stat, utimes } from "node:fs/promises";
import { join } from "node:path";
import { codeOf } from "../../../../lib/index.ts";
import { writeFileAtomic } from "../../../../lib/io/atomic-file.ts";
import { maxCacheBytes, maxCacheFiles } from "../remote-chart.ts";

const checksumBytes = 32;

/** A file is a checksum followed by the archive, so a damaged one counts as missing. */
export class ChartCache {
  readonly #directory: string;
  readonly #maxBytes: number;

  constructor(directory: string, maxBytes = maxCacheBytes) {
    this.#directory = directory;
    this.#maxBytes = maxBytes;
  }

  async get(key: string): Promise<Buffer | undefined> {
    const path = this.#pathOf(key);
    const file = await readFile(path).catch(ignoreMissing);
    if (file === undefined) return undefined;
    const archive = file.subarray(checksumBytes);
    if (!checksumOf(archive).equals(file.subarray(0, checksumBytes))) return undefined;
    await utimes(path, new Date(), new Date()).catch(ignoreMissing);
    return archive;
  }

  async put(key: string, archive: Buffer): Promise<void> {
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    await writeFileAtomic(this.#pathOf(key), Buffer.concat([checksumOf(archive), archive]));
    await this.#evict();
  }

  async #evict(): Promise<void> {
    const files = [];
    for (const name of await readdir(this.#directory)) {
      const path = join(this.#directory, name);
      const stats = await stat(path).catch(ignoreMissing);
      if (stats) files.push({ path, size: stats.size, usedAtMs: stats.mtimeMs });
    }
    files.sort((a, b) => b.usedAtMs - a.usedAtMs);
    let bytes = 0;
    for (const [index, { path, size }] of files.entries()) {
      bytes += size;
      if (bytes > this.#maxBytes || index >= maxCacheFiles) await rm(path, { force: true });
    }
  }

  #pathOf(key: string): string {
    return join(this.#directory, hash("sha256", key));
  }
}

function checksumOf(archive: Buffer): Buffer {
  return hash("sha256", archive, "buffer");
}

/** Another sync may evict a file at any time. */
function ignoreMissing(error: unknown): undefined {
  if (codeOf(error) !== "ENOENT") throw error;
}
