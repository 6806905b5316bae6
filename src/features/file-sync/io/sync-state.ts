// Persists what was last synced to each volume of this node.

import { readdir, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { z } from "zod";
import { codeOf } from "../../../lib/index.ts";
import { createDirectorySync, writeFileAtomic } from "../../../lib/io/atomic-file.ts";
import { fileEntrySchema } from "../listing-format.ts";

export const syncStateSchema = z.object({
  version: z.literal(1),
  /** The identity of the volume's folder. The state is invalid for any other. */
  identity: z.string(),
  /** The Raft log index at the last sync. Absent until the first sync completes. */
  index: z.int().optional(),
  /** The base of the next merge. */
  entries: z.array(fileEntrySchema),
  /** The target state of each path in an unfinished sync. No `entry` means deletion. */
  begun: z.array(z.object({ path: z.string(), entry: fileEntrySchema.optional() })).optional(),
  /** Overwrite approvals: the paths at which a listing may replace the application's changes. */
  yields: z.array(z.object({ listing: z.string(), paths: z.array(z.string()) })),
  /** Listings that, by their last check, need approval to delete even from an unwritten volume. */
  guarded: z.array(z.string()).optional(),
  /** Paths in `entries` whose content came from the application. */
  copiedBack: z.array(z.string()).optional(),
});

/** A volume's sync state. It is stored outside the volume, hidden from a database or web server. */
export type VolumeSyncState = z.infer<typeof syncStateSchema>;

/** Stores a node's sync state, in one file per volume. */
export class SyncStateStore {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  async volumes(): Promise<readonly string[]> {
    const files = (await readdir(this.#directory).catch(ignoreMissing)) ?? [];
    return files.flatMap((file) => /^(.*)\.json$/.exec(file)?.[1] ?? []).map(decodeURIComponent);
  }

  /**
   * Treats a corrupt file as missing: without a base, every difference counts as the application's.
   */
  async read(volume: string): Promise<VolumeSyncState | undefined> {
    const text = await readFile(this.#filePath(volume), "utf8").catch(ignoreMissing);
    try {
      return text === undefined ? undefined : syncStateSchema.parse(JSON.parse(text));
    } catch {
      return undefined;
    }
  }

  async write(volume: string, syncState: VolumeSyncState): Promise<void> {
    createDirectorySync(this.#directory);
    await writeFileAtomic(this.#filePath(volume), JSON.stringify(syncState));
  }

  async remove(volume: string): Promise<void> {
    await rm(this.#filePath(volume), { force: true });
  }

  #filePath(volume: string): string {
    return join(this.#directory, `${encodeURIComponent(volume)}.json`);
  }
}

function ignoreMissing(error: unknown): undefined {
  if (codeOf(error) !== "ENOENT") throw error;
}
