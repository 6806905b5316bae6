// The replicated status of scheduled off-site backups. See docs/design/storage.md.

import { z } from "zod";

export const maxBackupErrorLength = 600;
const maxDatabaseFileLength = 256;

const id = z.string().regex(/^[\w-]{1,64}$/);
const error = z.string().max(maxBackupErrorLength);
const resultSchema = z.object({ atMs: z.number(), error: error.optional() });

export const databaseTypes = ["postgres", "mysql", "sqlite", "mongodb"] as const;

const databaseSchema = z.object({
  type: z.enum(databaseTypes),
  /** The file that shows it, relative to the root of the data. */
  file: z.string().max(maxDatabaseFileLength),
});

/** All times are from the wall clock of the node that ran the backup. */
export const backupStatusSchema = z.object({
  /** Identifies the data in the repository. A reset ends it; a move or a restore does not. */
  lineage: id,
  /** The id of the cluster that wrote this status. It differs in a restored record. */
  cluster: z.string(),
  repository: z.string(),
  /** Known once the repository was opened. It shows when one has vanished or was replaced. */
  repositoryId: id.optional(),
  /** Since when backups of this data are expected. A restore or an import moves it past `success`. */
  sinceMs: z.number(),
  /** `atMs` is the time of the data, not of the upload's end. */
  success: z
    .object({
      atMs: z.number(),
      id,
      bytes: z.number(),
      /** A task could write to the data while it was read. */
      isLive: z.literal(true).optional(),
      /** It was copied while its writers were paused. */
      wasPaused: z.literal(true).optional(),
      /** A command wrote a dump before it was read. */
      hasDump: z.literal(true).optional(),
      /** The size of the dump that the command wrote. */
      dumpBytes: z.number().optional(),
      /** A database that 0.5 or earlier has read while it could write, without such a command. */
      liveDatabase: databaseSchema.optional(),
    })
    .optional(),
  /** When a restore brought back a dump that has to be loaded. The next backup clears it. */
  dumpRestoredAtMs: z.number().optional(),
  /** When the data, or only its dump, last shrank sharply, with the backup and the size before. */
  drop: z
    .object({ atMs: z.number(), id, bytes: z.number(), isDump: z.literal(true).optional() })
    .optional(),
  /** The last attempt, if it failed. */
  failure: z.object({ atMs: z.number(), error }).optional(),
  prune: resultSchema.optional(),
  /** `part` is the part of the data that it read. */
  check: resultSchema.extend({ part: z.int().positive().optional() }).optional(),
});

export type Database = Readonly<z.infer<typeof databaseSchema>>;
export type BackupStatus = Readonly<z.infer<typeof backupStatusSchema>>;
