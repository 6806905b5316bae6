// Schemas of storage records and of the storage commands in the Raft log.

import { z } from "zod";
import { protectionFields } from "../../spec/storage/protection-spec.ts";
import { backupStatusSchema } from "../backups/backup-status.ts";
import { restorePointFailureSchema, restorePointSchema } from "../databases/database-record.ts";
import { nodeIdSchema, serviceKeySchema, taskIdSchema } from "../fsm/id-schemas.ts";
import { volumeGroupSchema } from "../replication/volume-group.ts";
import { lossCauses, storageKinds } from "./storage-record.ts";

const name = z.string().min(1).max(4_096);
const flag = z.literal(true).optional();
const imageVolumes = z
  .array(
    z.object({
      name,
      container: z.string(),
      target: name,
      identity: name.optional(),
      isDetached: flag,
    }),
  )
  .optional();
const details = {
  source: name.optional(),
  identity: name.optional(),
  shareId: name.optional(),
  imageVolumes,
};

/** A record with its name, as in the log and in backups. */
export const storageRecordSchema = z.object({
  name,
  kind: z.enum(storageKinds),
  namespace: name.optional(),
  isSingle: flag,
  hasOutdatedCopies: flag,
  isFromCompose: flag,
  aliases: z
    .array(z.object({ namespace: name, path: name }))
    .readonly()
    .optional(),
  generation: z.int().positive().optional(),
  protection: z.object(protectionFields).optional(),
  locations: z.array(
    z.object({
      slot: z.int().nonnegative(),
      volume: name.optional(),
      nodeId: nodeIdSchema,
      nodeName: name,
      users: z.array(serviceKeySchema),
      hasData: z.boolean(),
      lost: z.enum(lossCauses).optional(),
      backup: backupStatusSchema.optional(),
      ...details,
    }),
  ),
});

export const storageCommandSchemas = [
  z.object({
    kind: z.literal("claim_storage"),
    taskId: taskIdSchema,
    claims: z.array(z.object({ name, hasData: z.boolean(), ...details })),
  }),
  z.object({
    kind: z.literal("mark_storage"),
    name,
    nodeId: nodeIdSchema,
    isMissing: z.boolean(),
    identities: z.array(z.object({ source: name, identity: name })).optional(),
  }),
  z.object({
    kind: z.literal("mark_read_path"),
    name,
    nodeId: nodeIdSchema,
    status: z.enum(["present", "missing", "abandoned"]),
    identity: name.optional(),
  }),
  z.object({
    kind: z.literal("record_backup"),
    name,
    nodeId: nodeIdSchema,
    lineage: name.optional(),
    status: backupStatusSchema,
  }),
  z.object({
    kind: z.literal("record_restore_point"),
    name,
    nodeId: nodeIdSchema,
    result: z.union([restorePointSchema, restorePointFailureSchema, z.object({ expired: name })]),
  }),
  z.object({ kind: z.literal("unprotect_storage"), name }),
  z.object({ kind: z.literal("reset_storage"), name, nodes: z.array(nodeIdSchema) }),
  z.object({
    kind: z.literal("adopt_storage"),
    name,
    nodeId: nodeIdSchema,
    from: nodeIdSchema.optional(),
    storageKind: z.enum(storageKinds).optional(),
    namespace: name.optional(),
    isSingle: flag,
    isFromCompose: flag,
    imageVolumes,
  }),
  z.object({
    kind: z.literal("alias_storage"),
    namespace: name,
    path: name,
    from: name.optional(),
    name: name.optional(),
  }),
  z.object({
    kind: z.literal("restore_storage"),
    records: z.array(storageRecordSchema),
    groups: z.array(volumeGroupSchema).optional(),
  }),
] as const;
