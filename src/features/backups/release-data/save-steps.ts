// What the leader asks of the nodes that have the data of a release.

import { z } from "zod";
import type { Abortable, NodeId } from "../../../lib/index.ts";
import { maxBackupErrorLength } from "../../../model/state/backups/backup-status.ts";

const placeSchema = z.object({
  /** The name of the storage record. */
  name: z.string(),
  volume: z.string(),
  /** Some of its writers will be paused for the copy, and not stopped. */
  staysInUse: z.boolean(),
});

export const assessRequestSchema = z.object({ places: z.array(placeSchema).readonly() });
/** The volumes that can get neither a snapshot nor a copy. Each cause is a sentence. */
export const refusalsSchema = z.array(z.object({ volume: z.string(), cause: z.string() }));

/**
 * - `stage` copies the files while their writers run, and `flush` has servers write what they have
 *   only in memory.
 * - `settle`, `pause` and `capture` bring all copies to one instant.
 * - `finish` makes them durable.
 */
export const saveStepSchema = z.object({
  id: z.string().regex(/^\w{1,32}$/),
  step: z.enum(["stage", "flush", "settle", "pause", "capture", "finish"]),
  places: z.array(placeSchema).readonly(),
});

export const saveReplySchema = z.object({
  /** Why a pause was not enough. */
  problem: z.string().optional(),
  /** After `finish`, the snapshots of the pooled volumes. */
  snapshots: z.array(z.object({ volume: z.string(), id: z.string() })).optional(),
});

export type Place = z.infer<typeof placeSchema>;
export type Refusals = z.infer<typeof refusalsSchema>;
export type SaveStep = z.infer<typeof saveStepSchema>;
export type SaveReply = z.infer<typeof saveReplySchema>;

export type DataNodes = {
  assess(node: NodeId, places: readonly Place[], options: Abortable): Promise<Refusals>;
  runStep(node: NodeId, step: SaveStep, options: Abortable): Promise<SaveReply>;
  /** Backs up the project of a volume. Returns the backups, with the names of their nodes. */
  backUp(
    node: NodeId,
    volume: string,
    options: Abortable,
  ): Promise<readonly { readonly volume: string; readonly node: string; readonly id: string }[]>;
};

export function limitCause(text: string): string {
  return text.slice(0, maxBackupErrorLength);
}
