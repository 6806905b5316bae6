// Stores each saved log as two files: its compressed lines, and then its record, which commits it.

import { readdir, readFile, rm, statfs } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { gunzip, gzip } from "node:zlib";
import { z } from "zod";
import type { ContainerLogLine } from "../../../../agent/runtime/index.ts";
import { codeOf, type Logger, messageOf } from "../../../../lib/index.ts";
import { createDirectorySync, writeFileAtomic } from "../../../../lib/io/atomic-file.ts";
import {
  type SavedLog,
  type SavedLogStorage,
  type StoredLog,
  savedLogSchema,
} from "../saved-log.ts";

const recordSchema = savedLogSchema.extend({ bytes: z.number() });
const recordSuffix = ".json";
const linesSuffix = ".jsonl.gz";

export class SavedLogFiles implements SavedLogStorage {
  readonly #directory: string;
  readonly #logger: Logger;

  constructor(directory: string, logger: Logger) {
    this.#directory = directory;
    this.#logger = logger;
  }

  async load(): Promise<readonly StoredLog[]> {
    createDirectorySync(this.#directory);
    const names = await readdir(this.#directory);
    const leftovers = new Set(names);
    const logs: StoredLog[] = [];
    for (const name of names.filter((name) => name.endsWith(recordSuffix))) {
      const log = await this.#readRecord(name);
      if (log === undefined) continue;
      logs.push(log);
      leftovers.delete(name);
      leftovers.delete(log.containerId + linesSuffix);
    }
    for (const name of leftovers) await rm(join(this.#directory, name), { recursive: true });
    return logs;
  }

  async write(log: SavedLog, lines: readonly ContainerLogLine[]): Promise<StoredLog> {
    const { containerId } = log;
    const compressed = await promisify(gzip)(lines.map((line) => JSON.stringify(line)).join("\n"));
    const stored = { ...log, bytes: compressed.length };
    try {
      await writeFileAtomic(this.#pathOf(containerId, linesSuffix), compressed);
      await writeFileAtomic(this.#pathOf(containerId, recordSuffix), JSON.stringify(stored));
      return stored;
    } catch (error) {
      await this.delete(containerId);
      throw error;
    }
  }

  async read(containerId: string): Promise<readonly ContainerLogLine[]> {
    const path = this.#pathOf(containerId, linesSuffix);
    try {
      // The lines need no validation: gzip has a checksum.
      const text = (await promisify(gunzip)(await readFile(path))).toString();
      return text.split("\n").map((line) => JSON.parse(line));
    } catch (error) {
      if (codeOf(error) === "ENOENT") return [];
      const message = `Cannot read the saved log ${path}: ${messageOf(error)}. Check the disk.`;
      throw new Error(message, { cause: error });
    }
  }

  async delete(containerId: string): Promise<void> {
    await rm(this.#pathOf(containerId, recordSuffix), { force: true });
    await rm(this.#pathOf(containerId, linesSuffix), { force: true });
  }

  async freeBytes(): Promise<number> {
    // An operator may have deleted the directory to free space.
    createDirectorySync(this.#directory);
    const { bavail, bsize } = await statfs(this.#directory);
    return bavail * bsize;
  }

  async #readRecord(name: string): Promise<StoredLog | undefined> {
    const text = await readFile(join(this.#directory, name), "utf8");
    try {
      return recordSchema.parse(JSON.parse(text));
    } catch (error) {
      const fields = { file: name, error: messageOf(error) };
      this.#logger.warn(fields, "deleting a damaged saved log; check the disk");
      return undefined;
    }
  }

  #pathOf(containerId: string, suffix: string): string {
    return join(this.#directory, containerId + suffix);
  }
}
