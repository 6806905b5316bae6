// What the coordinator of a project's backup asks of each node. See docs/design/storage.md.

import { z } from "zod";
import { dataName } from "../../api/contract/storage/volume-backups.ts";
import type { Abortable } from "../../lib/index.ts";

const simpleSteps = z.enum([
  /** Opens the repositories. */
  "prepare",
  /** Begins to keep the files that are deleted. */
  "keep",
  /** Runs the volumes' commands, has Redis save, and looks for databases. */
  "save",
  /** Makes the first passes for a common pause. */
  "stage",
  /** Stops the tasks of the volumes that ask for that. */
  "stop",
  /** The three steps of an attempt at a common pause. */
  "settle",
  "pause",
  "capture",
  /** Captures each database and pool by itself. */
  "separate",
]);

export const backupCommandSchema = z.union([
  /** Waits until the node has no other backup. */
  z.object({
    step: z.literal("join"),
    set: z.string(),
    project: z.string(),
    volumes: z.array(dataName),
    /** Those that accept a new repository in place of one that is gone. */
    init: z.array(dataName).readonly(),
  }),
  z.object({ step: simpleSteps }),
  z.object({
    step: z.literal("upload"),
    atMs: z.number(),
    isDateSuspect: z.boolean(),
    /** All data in use was captured at one instant. */
    isInstant: z.boolean(),
  }),
]);

export const backupReplySchema = z.object({
  /** For `prepare` and `save`: a command or a save has a time of its own. */
  runsCommand: z.boolean().optional(),
  /** For `save`: how many parts of its data change independently. */
  sources: z.number().optional(),
  /** Why there is no common instant. */
  problem: z.string().optional(),
});

export type BackupCommand = z.infer<typeof backupCommandSchema>;
export type BackupReply = z.infer<typeof backupReplySchema>;

/** One node's part in a backup. Disposal ends its pause and its stops, and deletes its copies. */
export type Participant = AsyncDisposable & {
  /** The failure of a volume is the step `failed`. An error ends the node's part. */
  run(command: BackupCommand, options: Abortable): Promise<BackupReply>;
};
