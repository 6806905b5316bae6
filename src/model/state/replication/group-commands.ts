// The commands that create and change volume groups.

import { z } from "zod";
import { replicationSpec } from "../../spec/storage/protection-spec.ts";
import { nodeIdSchema } from "../fsm/id-schemas.ts";
import {
  groupIdSchema,
  nodeListSchema,
  operationRequestSchema,
  snapshotRefSchema,
  type VolumeGroup,
  volumeListSchema,
} from "./volume-group.ts";

export const maxOperationErrorLength = 1_000;

/** The id of the operation that a step belongs to. */
const operation = z.int();

const changeSchema = z.discriminatedUnion("kind", [
  /** From the leader. Nodes that are no longer standbys are retired. */
  z.object({
    kind: z.literal("configure"),
    policy: replicationSpec,
    standbys: nodeListSchema,
    leaseMs: z.int().positive().optional(),
  }),
  /** From the primary, once its watchdog enforces this lease for the group's tasks. */
  z.object({ kind: z.literal("confirm_fence"), leaseMs: z.int().positive() }),
  /** From a primary whose daemon is about to exit, before it lengthens the lease. */
  z.object({ kind: z.literal("extend_lease"), durationMs: z.int().positive() }),
  /** From the primary's next daemon, once its watchdog enforces the ordinary lease again. */
  z.object({ kind: z.literal("end_lease_extension"), id: z.int() }),
  /** From the primary. It is rejected unless the group still has the set `before`. */
  z.object({ kind: z.literal("set_in_sync"), before: nodeListSchema, nodes: nodeListSchema }),
  /** From a retired node, once it has deleted its pool. */
  z.object({ kind: z.literal("forget_copy"), node: nodeIdSchema }),
  /** From the leader, for a group whose first conversion is no longer wanted on its node. */
  z.object({ kind: z.literal("discard") }),
  /** From the leader or an operator. */
  z.object({
    kind: z.literal("begin"),
    request: operationRequestSchema,
    isAutomatic: z.literal(true).optional(),
  }),
  /**
   * Ends `preparing`. From the primary or, for a restore, from the node that has the snapshot. It is
   * rejected while a job uses the volumes.
   */
  z.object({ kind: z.literal("stop"), operation }),
  /** Ends `fencing`. From the leader after the lease, or from a primary whose tasks have ended. */
  z.object({ kind: z.literal("fenced"), operation }),
  /** From a candidate, which then keeps that snapshot until the operation ends. */
  z.object({
    kind: z.literal("offer"),
    operation,
    node: nodeIdSchema,
    snapshot: snapshotRefSchema.optional(),
  }),
  /**
   * Starts the next epoch from a snapshot that `node` has on disk. From the primary in `stopping`,
   * and from the leader in `choosing`.
   */
  z.object({
    kind: z.literal("promote"),
    operation,
    node: nodeIdSchema,
    snapshot: snapshotRefSchema,
  }),
  /** Ends an `unpool`. From the primary in `stopping`, once the plain volumes are on disk. */
  z.object({ kind: z.literal("dissolve"), operation }),
  /** From the new primary, once the epoch is writable. Ends the operation. */
  z.object({ kind: z.literal("activate") }),
  /** From anyone. Before `promoting`, the tasks restart where they were. */
  z.object({ kind: z.literal("abort"), operation, error: z.string().max(maxOperationErrorLength) }),
]);

export const groupCommandSchemas = [
  /** Creates a group in epoch 0, and begins the conversion of its volumes. */
  z.object({
    kind: z.literal("create_volume_group"),
    namespace: z.string(),
    volumes: volumeListSchema,
    policy: replicationSpec,
    primary: nodeIdSchema,
  }),
  /** It is rejected in any other epoch. */
  z.object({
    kind: z.literal("update_volume_group"),
    group: groupIdSchema,
    epoch: z.int().nonnegative(),
    change: changeSchema,
  }),
] as const;

export type GroupChange = Readonly<z.infer<typeof changeSchema>>;
export type GroupCommand = Readonly<z.infer<(typeof groupCommandSchemas)[number]>>;

export function updateGroup({ id, epoch }: VolumeGroup, change: GroupChange): GroupCommand {
  return { kind: "update_volume_group", group: id, epoch, change };
}
