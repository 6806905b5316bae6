// The record of a removed container's log, and the storage that holds such logs.

import { z } from "zod";
import type { ContainerLogLine } from "../../../agent/runtime/index.ts";
import { logOriginSchema } from "./log-origin.ts";

/** Stored on disk, and sent to other nodes. */
export const savedLogSchema = logOriginSchema.extend({
  containerId: z.string(),
  /** Empty for a single-container task. */
  container: z.string(),
  restarts: z.number(),
  removedAtMs: z.number(),
  /** The Raft log index that the node had applied. */
  removedAtIndex: z.number(),
});

export type SavedLog = z.infer<typeof savedLogSchema>;

/** `bytes` is its size on disk. */
export type StoredLog = SavedLog & { readonly bytes: number };

export interface SavedLogStorage {
  /** Lists the logs, and deletes incomplete ones. Must finish before the first write. */
  load(): Promise<readonly StoredLog[]>;
  write(log: SavedLog, lines: readonly ContainerLogLine[]): Promise<StoredLog>;
  /** A missing log has no lines. */
  read(containerId: string): Promise<readonly ContainerLogLine[]>;
  delete(containerId: string): Promise<void>;
  freeBytes(): Promise<number>;
}
