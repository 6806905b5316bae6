// The restore points of releases. See docs/design/storage.md#restore-points. Field names are part
// of the snapshot and log formats.

import { z } from "zod";
import type { NodeId } from "../../../lib/index.ts";
import { maxBackupErrorLength } from "../backups/backup-status.ts";
import type { DatabaseUse } from "../databases/database-record.ts";
import { nodeIdSchema, serviceKeySchema } from "../fsm/id-schemas.ts";

/** Of one volume. */
export const maxRestorePoints = 3;
export const restorePointMaxAgeMs = 30 * 86_400_000;
/** Of one volume, on a disk without reflinks. A pause cannot compare much more. */
export const maxPlainCopyBytes = 5 * 2 ** 30;
/** The record of a release names only the first few volumes that it could not save. */
export const maxUnsaved = 10;

const name = z.string().min(1).max(4_096);
const id = z.string().regex(/^\w{1,32}$/);
const cause = z.string().max(maxBackupErrorLength);

const savedDataSchema = z.object({
  volume: name,
  nodeId: nodeIdSchema,
  service: serviceKeySchema,
  slot: z.int().nonnegative(),
  /** `service` is a database server. */
  isServer: z.literal(true).optional(),
  kind: z.enum(["copy", "snapshot", "backup"]),
  /** That of the snapshot or backup. A copy has the id of its restore point. */
  id: z.string().max(64),
});

const unsavedDataSchema = z.object({ volume: name, cause });

export type SavedData = Readonly<z.infer<typeof savedDataSchema>>;
export type UnsavedData = Readonly<z.infer<typeof unsavedDataSchema>>;

/** The data as it was before a release. It outlives the release's record and its services. */
export type RestorePoint = {
  readonly id: string;
  readonly namespace: string;
  readonly release: number;
  readonly atMs: number;
  readonly data: readonly (SavedData & {
    readonly group?: string;
    readonly use?: DatabaseUse;
  })[];
};

/** How a release saves its data, and what has happened to that data since. */
export type ReleaseData = {
  /** The members whose new version waits for the restore point. */
  readonly services: readonly string[];
  /**
   * - `staging`: the nodes copy the files while the old version runs.
   * - `staged`: old tasks may stop.
   * - `due`: a new task is about to start, so the copy is brought to this instant.
   * - `saved`: the new version may start.
   * - `failing`: a member has failed. Nothing starts until it is clear whether the data goes back.
   */
  readonly phase: "staging" | "staged" | "due" | "saved" | "failing";
  /** That of the last attempt, which becomes the id of the restore point. */
  readonly id?: string;
  /** Why the last attempt has failed, or the automatic return. */
  readonly error?: string;
  readonly unsaved?: readonly UnsavedData[];
  /** A container of the new version has started. */
  readonly hasRun?: true;
  /** The data may have writes that the restore point lacks, and that someone relies on. */
  readonly mayHaveWrites?: true;
  /** The nodes that got a new task, at this log index, and have yet to say what it did. */
  readonly witnesses?: readonly { readonly nodeId: NodeId; readonly index: number }[];
  readonly failedService?: string;
  /** The id of the automatic restore, once that has stopped the services. */
  readonly returning?: string;
  /** The id of the restore that has returned the data without a release of its own. */
  readonly returnedBy?: string;
};

const changeSchema = z.discriminatedUnion("step", [
  z.object({ step: z.literal("begin"), id }),
  z.object({ step: z.literal("staged"), id }),
  z.object({ step: z.literal("failed"), id, error: cause }),
  z.object({
    step: z.literal("saved"),
    id,
    atMs: z.number(),
    data: z.array(savedDataSchema).max(1_000).readonly(),
    unsaved: z.array(unsavedDataSchema).max(maxUnsaved).readonly(),
    /** Nothing that could write to the data was running, and all of it was saved. */
    isIdle: z.boolean(),
  }),
  /** A witness says what its tasks have done. With `lastIndex`, they have all ended. */
  z.object({
    step: z.literal("witness"),
    nodeId: nodeIdSchema,
    effect: z.enum(["none", "ran", "served"]),
    lastIndex: z.int().optional(),
  }),
  z.object({ step: z.literal("not_returned"), error: cause }),
]);

export const restorePointCommandSchemas = [
  z.object({
    kind: z.literal("record_release_data"),
    namespace: name,
    /** The log index of the release. Its number recurs after `down`. */
    releaseIndex: z.int(),
    change: changeSchema,
  }),
  z.object({ kind: z.literal("drop_restore_point"), namespace: name, id }),
] as const;

export type RestorePointCommand = Readonly<z.infer<(typeof restorePointCommandSchemas)[number]>>;
export type ReleaseDataChange = Readonly<z.infer<typeof changeSchema>>;
