// API contract for protected volumes: their copies, snapshots, moves, failovers and restores.

import { z } from "zod";
import type { RouteContracts } from "../route-contract.ts";
import { volumeListSchema, volumeName } from "./volumes.ts";

const time = z.string();
/** An error as a node reported it. It is hidden from viewers. */
const message = z.string().optional();
/** The total is an estimate. */
const transfer = z.object({ sentBytes: z.number(), totalBytes: z.number().optional() }).optional();

const copySchema = z.object({
  node: z.string(),
  /** `primary`, `standby`, or `retired`: it is being deleted, or was kept for its diverged data. */
  role: z.string(),
  isReachable: z.boolean(),
  /** The node is no member any more. Its host may have rejoined under the same name. */
  isRemoved: z.boolean().optional(),
  /** A standby that the primary last found to be within `maxLossMs`. */
  isInSync: z.boolean(),
  /** Null for the primary, before the first complete copy, and while the primary is down. */
  lagMs: z.number().nullable(),
  /** The time of its newest snapshot, as last reported. */
  snapshotAt: time.nullable(),
  /** The pool can grow by `hostFreeBytes`. Null while the node is unreachable. */
  pool: z
    .object({ sizeBytes: z.number(), usedBytes: z.number(), hostFreeBytes: z.number() })
    .nullable(),
  /** The number of its snapshots with writes that the current data lacks, as last reported. */
  diverged: z.number(),
  transfer,
  message,
});

const operationSchema = z.object({
  id: z.number(),
  /** `convert`, `move`, `restore`, `failover` or `unpool`. */
  kind: z.string(),
  /** The next primary, if that is decided. */
  to: z.string().optional(),
  isAutomatic: z.boolean(),
});

export const protectedVolumeSchema = z.object({
  name: z.string(),
  namespace: z.string(),
  services: z.array(z.string()),
  /** The other volumes in its pool. They move, fail over and are restored with it. */
  groupedWith: z.array(z.string()),
  /**
   * - `plain`: it has backups, but no pool.
   * - `pending`: it is not in a pool yet.
   * - `single`: it has snapshots, and asks for no standby.
   * - `seeding`: a standby is receiving its first copy.
   * - `protected`: all standbys are in sync.
   * - `degraded`: a copy is missing, lags or has an error.
   * - `waiting`: the primary is down or has lost its data.
   * - `converting`, `moving`, `restoring`, `failing_over`, `unpooling`: see `operation`.
   */
  state: z.string(),
  /** Explains `pending`, `seeding`, `degraded` and `waiting`, as a clause. */
  cause: z.string().optional(),
  /** The error behind `cause`. */
  message,
  primary: z.string().nullable(),
  /** Includes the primary. */
  desiredCopies: z.number(),
  /** The primary if it can serve, and the reachable standbys that are in sync. */
  copiesInSync: z.number(),
  /** The primary comes first. Empty without a pool. */
  copies: z.array(copySchema),
  /** Absent without a pool, and if no standby is asked for. */
  failover: z
    .object({
      /** The effective mode: `auto` or `manual`. */
      mode: z.string(),
      /** Why it is `manual` although `auto` was asked for, as a clause. */
      cause: z.string().optional(),
      maxLossMs: z.number(),
      /** The best reachable standby. A failover would now lose its lag. */
      candidate: copySchema
        .pick({ node: true, isInSync: true, lagMs: true, snapshotAt: true })
        .nullable(),
    })
    .optional(),
  /** Why it cannot leave its draining primary, as a clause. */
  drainObstacle: z.string().optional(),
  /** The time of the snapshot from which the last operation continued. */
  resumedFrom: time.optional(),
  /** `phase` is `preparing`, `stopping`, `fencing`, `choosing` or `promoting`. */
  operation: operationSchema.extend({ phase: z.string(), transfer }).optional(),
  /** The last operation that ended. It has failed if it has a message. */
  outcome: operationSchema.extend({ message }).optional(),
  /** If replicas have the volume on several nodes, that of the one with the oldest backup. */
  backup: z
    .object({ repository: z.string(), lastAt: time.nullable(), isOverdue: z.boolean(), message })
    .optional(),
});

export type ProtectedVolumeView = z.infer<typeof protectedVolumeSchema>;
export type VolumeCopyView = z.infer<typeof copySchema>;

const snapshotSchema = z.object({
  id: z.string(),
  at: time,
  /** `automatic`; `manual` and `diverged` ones stay until they are removed. */
  kind: z.string(),
  /** A failover or restore has left it out, so the current data does not descend from it. */
  isAbandoned: z.boolean(),
  nodes: z.array(z.string()),
});

export type SnapshotView = z.infer<typeof snapshotSchema>;

const node = z.string().min(1).max(256);
const flag = z.boolean().optional();
const snapshot = z.string().regex(/^\d{1,15}-\d{1,15}$/, "must be a snapshot id such as 1-42");
const params = z.object({ volume: volumeName });
export const snapshotParams = params.extend({ snapshot });
/** The operation continues without the client. Its id appears in the volume's view. */
const begun = z.object({ operation: z.number() });

export const routes = {
  listProtectedVolumes: {
    method: "GET",
    path: "/v1/protected-volumes",
    summary: "List the volumes that have copies, snapshots or backups",
    response: z.array(protectedVolumeSchema),
  },
  moveVolume: {
    method: "POST",
    path: "/v1/volumes/:volume/move",
    summary: "Begin to move a volume's primary without loss",
    params,
    body: z.strictObject({ to: node }),
    response: begun,
  },
  failOverVolume: {
    method: "POST",
    path: "/v1/volumes/:volume/failover",
    summary: "Begin to promote a standby in place of a failed primary",
    params,
    body: z.strictObject({
      /** Default: the standby with the newest snapshot. */
      to: node.optional(),
      acceptLoss: flag,
      primaryIsOff: flag,
      dryRun: flag,
    }),
    /** A dry run has no `operation`. */
    response: begun.partial().extend({ from: z.string(), to: z.string(), snapshotAt: time }),
  },
  restoreVolume: {
    method: "POST",
    path: "/v1/volumes/:volume/restore",
    summary: "Begin to return a volume, and those in its pool, to a snapshot",
    params,
    body: z.strictObject({ snapshot, dryRun: flag }),
    /** `to` has the snapshot, and becomes the primary. */
    response: begun.partial().extend({ to: z.string() }),
  },
  unpoolVolume: {
    method: "POST",
    path: "/v1/volumes/:volume/unpool",
    summary: "Begin to make a volume, and those in its pool, plain volumes without copies",
    params,
    body: z.strictObject({ dryRun: flag }),
    /** It has succeeded once the volume has no copies. */
    response: begun.partial(),
  },
  abortVolumeOperation: {
    method: "POST",
    path: "/v1/volumes/:volume/abort",
    summary: "Abort a move, failover or restore that has not promoted a snapshot yet",
    params,
    body: z.strictObject({ operation: z.int() }),
    response: z.object({}),
  },
  listSnapshots: {
    method: "GET",
    path: "/v1/volumes/:volume/snapshots",
    summary: "List a volume's snapshots on all nodes, oldest first",
    params,
    response: z.object({
      snapshots: z.array(snapshotSchema),
      unanswered: volumeListSchema.shape.unanswered,
    }),
  },
  takeSnapshot: {
    method: "POST",
    path: "/v1/volumes/:volume/snapshots",
    summary: "Take a snapshot that stays until it is removed",
    params,
    response: snapshotSchema,
  },
  removeSnapshot: {
    method: "DELETE",
    path: "/v1/volumes/:volume/snapshots/:snapshot",
    summary: "Remove a manual or diverged snapshot",
    params: snapshotParams,
    response: z.object({}),
  },
} as const satisfies RouteContracts;
