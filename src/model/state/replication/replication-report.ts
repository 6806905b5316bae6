// What a node gossips about its pools. It serves display and placement, and never decides a promotion.

import { z } from "zod";
import { nodeIdSchema } from "../fsm/id-schemas.ts";
import { groupIdSchema, snapshotRefSchema } from "./volume-group.ts";

export const maxPoolsPerNode = 100;
export const maxPoolErrorLength = 500;

const amount = z.number().nonnegative();
const error = z.string().max(maxPoolErrorLength).optional();

const standbySchema = z.object({
  node: nodeIdSchema,
  /** The age of the oldest write that it may lack. Absent while it has no complete copy. */
  lagMs: amount.optional(),
  /** The progress of a long transfer. The total is an estimate. */
  transfer: z.object({ sentBytes: amount, totalBytes: amount.optional() }).optional(),
  error,
});

const poolSchema = z.object({
  group: groupIdSchema,
  sizeBytes: amount,
  usedBytes: amount,
  newest: snapshotRefSchema.optional(),
  /** The number of snapshots with writes that the current data lacks. */
  diverged: amount.optional(),
  /** Only on the primary. */
  standbys: z.array(standbySchema).max(16).optional(),
  error,
});

/** Present only in a cluster that has a volume with copies or snapshots. */
export const replicationReportSchema = z.object({
  /** Why this node cannot have pools, with the remedy. */
  unsupported: error,
  /** The space for new and growing pools. */
  freeBytes: amount,
  pools: z.array(poolSchema).max(maxPoolsPerNode),
});

export type PoolStatus = z.infer<typeof poolSchema>;
export type ReplicationReport = z.infer<typeof replicationReportSchema>;

/** The size of a new pool for this much data. */
export function initialPoolBytes(dataBytes: number): number {
  return Math.max(2 * 1024 ** 3, 2 * dataBytes);
}
