// The replicated progress of a restore. See docs/design/storage.md#restoring-data.

import { z } from "zod";
import { serviceKeySchema } from "../fsm/id-schemas.ts";
import { databaseTypes } from "./backup-status.ts";

const name = z.string().min(1).max(4_096);
const flag = z.literal(true).optional();
const list = <Item extends z.ZodType>(item: Item) => z.array(item).max(1_000).readonly();

/**
 * - `downloading`: the restore has not begun, since nothing is stopped or changed yet.
 * - `saving`: the services are stopped, and the data that is deleted first is backed up.
 * - `dumping`: the clients are stopped, and the database of an upgrade still runs.
 * - `replacing`, `reverting`: the database and its clients are stopped, and its files change.
 * - `starting`: the database starts, and loads its dump.
 * - `migrating`: the migrations run again.
 * - `ending`: the result is decided, and the files that are no longer needed are deleted.
 */
export const restorePhaseSchema = z.enum([
  "downloading",
  "saving",
  "dumping",
  "replacing",
  "starting",
  "migrating",
  "reverting",
  "ending",
]);

const restoredDataSchema = z.object({
  volume: name,
  node: name,
  /** The service that keeps its data in it, if one ever has, and the slot of that replica. */
  service: serviceKeySchema.optional(),
  slot: z.int().nonnegative(),
  /** The volume of which the backup or snapshot was made. */
  source: name,
  /** Absent for a snapshot of a pool, and for data that is brought back or emptied. */
  repository: name.optional(),
  id: z.string().max(64),
  atMs: z.number(),
  /** The id of the restore point that has this copy, snapshot or backup. */
  point: z.string().max(32).optional(),
  /** It is a cache or a queue without a backup, and starts empty. Its `id` is empty. */
  isEmptied: flag,
  /** It had data when the restore began. */
  hadData: flag,
  /** The lineage of that data. */
  lineage: name.optional(),
  /** Its pool, in which a snapshot keeps the replaced data. */
  group: name.optional(),
  keptSnapshot: name.optional(),
  /** The backup of the data that is deleted first. */
  savedAs: z.object({ repository: name, id: z.string().max(64) }).optional(),
  /** The backup's files are inconsistent, and this dump among them takes their place. */
  dump: z
    .object({
      type: z.enum(databaseTypes),
      /** Relative to the root of the volume. */
      file: name,
      /** For anonymous volumes, where the one with the dump is mounted. */
      target: name.optional(),
      container: name.optional(),
      /** It is not among the files, and is loaded straight from the repository. */
      isSeparate: flag,
    })
    .optional(),
});

const heldServiceSchema = z.object({
  key: serviceKeySchema,
  /** It was stopped or suspended by someone else, so the restore does not start it. */
  staysStopped: flag,
});

export const restoreSchema = z.object({
  id: z.string().regex(/^\w{1,32}$/),
  /** Rises with each command that works on its data. Only the last of them may go on. */
  attempt: z.int().positive(),
  /** Who has given the last of those commands. */
  author: name.optional(),
  phase: restorePhaseSchema,
  /** It has failed or was aborted, and ends with the data that it began with. */
  isReverted: flag,
  /** The operator has agreed that files which the cluster does not count as data are replaced. */
  mayReplace: flag,
  /** The database has clients on the network, whereas SQLite is part of an application. */
  isServer: flag,
  /** The namespace or the service's key, if the command has named all data of one. */
  scope: name.optional(),
  /** The id of the earlier restore whose replaced data it brings back. */
  undoes: name.optional(),
  /** The project returns to the release `to` when it ends. An undo returns it to `from`. */
  release: z.object({ to: z.int().positive(), from: z.int().positive().optional() }).optional(),
  /** The leader has begun it for a failed release, whose services go back afterwards. */
  isAutomatic: flag,
  /** How long the data that it replaces is kept afterwards. Absent if that is deleted. */
  keepMs: z.number().positive().optional(),
  /** It backs up the present data and deletes it before the download, since both do not fit. */
  deletesFirst: flag,
  /** It loads a dump of the first of `databases` into a later major version of PostgreSQL. */
  upgrade: z
    .object({
      /** Where the new spec mounts the volume, and the data directory if it names one. */
      target: name,
      path: name.optional(),
      pullPolicy: name.optional(),
      hasBackups: flag,
    })
    .optional(),
  /** When it stopped the services. Set by `apply`. */
  begunAtMs: z.number().optional(),
  /** The volume that the command has named comes first. */
  data: list(restoredDataSchema),
  databases: list(
    heldServiceSchema.extend({
      /** The revision that wrote the restored data, if the service returns to it. */
      revision: z.object({ from: z.int(), to: z.int(), image: z.string() }).optional(),
    }),
  ),
  clients: list(heldServiceSchema),
  /** In the order of their runs. `isEarly` ones are awaited by a service of `databases`. */
  migrations: list(z.object({ key: serviceKeySchema, isEarly: flag })),
});

export const restoreCommandSchema = z.object({
  kind: z.literal("record_restore"),
  restore: restoreSchema,
  /** Removes the record, and starts the services that it holds. */
  hasEnded: flag,
  /** Sets only `attempt` and `author`, since the earlier command may have gone on meanwhile. */
  isTakeover: flag,
  nowMs: z.number(),
});

export type Restore = Readonly<z.infer<typeof restoreSchema>>;
export type RestoredData = Restore["data"][number];
export type RestorePhase = Restore["phase"];
export type RestoreCommand = Readonly<z.infer<typeof restoreCommandSchema>>;
