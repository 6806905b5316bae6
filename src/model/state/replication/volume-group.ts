// The replicated record of a volume group. See docs/design/storage.md.

import { z } from "zod";
import { replicationSpec } from "../../spec/storage/protection-spec.ts";
import { nodeIdSchema } from "../fsm/id-schemas.ts";

const flag = z.literal(true).optional();
export const nodeListSchema = z.array(nodeIdSchema).readonly();
/** Group ids and volume names become directory names. */
export const groupIdSchema = z.string().regex(/^[a-zA-Z0-9][\w-]{0,63}$/);
export const volumeListSchema = z.array(z.string().regex(/^[a-zA-Z0-9][\w.-]{0,254}$/)).readonly();

/** Identifies a snapshot on all nodes. Only the primary of an epoch takes that epoch's snapshots. */
export const snapshotRefSchema = z.object({
  epoch: z.int().nonnegative(),
  sequence: z.int().positive(),
  /** The primary's wall clock. It never orders snapshots. */
  atMs: z.number(),
});

export const operationRequestSchema = z.discriminatedUnion("kind", [
  /** Adds volumes to the pool, with the files that they have on the primary. */
  z.object({ kind: z.literal("convert"), volumes: volumeListSchema }),
  /** Copies all volumes into plain ones on the primary, and ends the group. */
  z.object({ kind: z.literal("unpool") }),
  z.object({ kind: z.literal("move"), to: nodeIdSchema }),
  /** Goes back to a snapshot on the node `to`, which becomes the primary. */
  z.object({ kind: z.literal("restore"), to: nodeIdSchema, snapshot: snapshotRefSchema }),
  z.object({
    kind: z.literal("failover"),
    /** The nodes that may be promoted. */
    candidates: nodeListSchema,
    /** Allows candidates that are not in sync. */
    acceptsLoss: flag,
    /** The operator asserts that the primary's host is off, so no lease is awaited. */
    isPrimaryOff: flag,
  }),
]);

const operationSchema = z.object({
  /** The log index at which it began. */
  id: z.int(),
  request: operationRequestSchema,
  /** The planner began it. */
  isAutomatic: flag,
  /**
   * In every phase but `preparing`, the group's volumes are locked.
   * - `preparing`: the tasks still run, while everything slow is done.
   * - `stopping`: the primary waits for its tasks to end, and takes a last snapshot.
   * - `fencing`: the leader waits until the primary can no longer write.
   * - `choosing`: candidates stop receiving, and offer their newest snapshot.
   * - `promoting`: the new epoch has begun, and its primary makes the snapshot writable.
   */
  phase: z.enum(["preparing", "stopping", "fencing", "choosing", "promoting"]),
  /** An offer without a snapshot: that candidate has none that is usable. */
  offers: z
    .array(z.object({ node: nodeIdSchema, snapshot: snapshotRefSchema.optional() }))
    .readonly()
    .optional(),
});

export const volumeGroupSchema = z.object({
  /** Unique across clusters. */
  id: groupIdSchema,
  namespace: z.string(),
  /** The storage records whose data is in the pool. Empty in epoch 0, and once all are deleted. */
  volumes: volumeListSchema,
  policy: replicationSpec,
  /** 0 until the first conversion is complete. Every operation that succeeds raises it. */
  epoch: z.int().nonnegative(),
  /** The cluster was restored or recovered in this epoch, so pools may have seen later ones. */
  mayBeOutdated: flag,
  /** The snapshots from which the most recent epochs started, oldest first. */
  origins: z.array(z.object({ epoch: z.int(), snapshot: snapshotRefSchema })).readonly(),
  /** The primary has made this epoch writable. It must never do so again, and tasks may start. */
  isActive: z.boolean(),
  /** It may have been removed from the cluster. */
  primary: nodeIdSchema,
  /** The nodes that the primary sends to, including the target of a move. */
  standbys: nodeListSchema,
  /** The standbys that lag by less than `maxLossMs`, according to the primary. */
  inSync: nodeListSchema,
  /** The nodes that are to delete their pool. */
  retired: nodeListSchema,
  /** The lease under which its tasks run. The leader relies on it once the primary has confirmed it. */
  fence: z.object({ leaseMs: z.int().positive(), isConfirmed: z.boolean() }).optional(),
  /**
   * Its tasks may run without a renewal for this long after the log entry `id`, and then for one
   * more lease. It is part of the group, so that it outlives a primary that is removed.
   */
  leaseExtension: z.object({ id: z.int(), durationMs: z.int().positive() }).optional(),
  operation: operationSchema.optional(),
  /** The last operation that ended. `failures` counts those that failed in a row. */
  outcome: operationSchema
    .pick({ id: true, request: true, isAutomatic: true })
    .extend({ error: z.string().optional(), failures: z.int() })
    .optional(),
});

export type SnapshotRef = Readonly<z.infer<typeof snapshotRefSchema>>;
export type OperationRequest = Readonly<z.infer<typeof operationRequestSchema>>;
export type GroupOperation = Readonly<z.infer<typeof operationSchema>>;
/** Volumes that share a pool, so that they are snapshotted at one instant and move together. */
export type VolumeGroup = Readonly<z.infer<typeof volumeGroupSchema>>;
export type VolumeGroups = ReadonlyMap<string, VolumeGroup>;
