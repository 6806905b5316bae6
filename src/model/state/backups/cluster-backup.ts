// The settings and status of the off-site backup of the cluster's own state.
// See docs/design/storage.md.

import { z } from "zod";
import { backupSpec, coverageSpec } from "../../spec/storage/protection-spec.ts";
import { backupStatusSchema, maxBackupErrorLength } from "./backup-status.ts";

export const pausedMessage =
  "Backups are paused since this cluster was restored. Resume them: skein backup --resume";

const statusSchema = backupStatusSchema.extend({
  /** The log index at which the last attempt began. */
  index: z.int(),
  /** Summarizes the state in the last complete backup, so that any leader notices a change. */
  digest: z.string().max(64).optional(),
  /** What the last backup had to leave out. */
  omitted: z.string().max(maxBackupErrorLength).optional(),
});

/** The backup from which a cluster was rebuilt. A repeated restore continues with it. */
export const restorePointSchema = z.object({
  cluster: z.string().max(64),
  id: z.string().max(64),
  /** Later backups of volumes are ignored. */
  untilMs: z.number(),
});

export const maxDataRules = 1_000;

const dataRuleSchema = coverageSpec.pick({ isOff: true, stops: true, acceptsLive: true }).extend({
  name: z.string().min(1).max(4_096),
  /** For a shared volume, the node that read it last, and the result. */
  shared: z.object({ nodeId: z.string(), status: backupStatusSchema }).optional(),
});

export const dataBackupSchema = z.object({
  /** The repository also gets all data that has none of its own. Absent until an admin decides. */
  isOn: z.boolean().optional(),
  /** An admin's choices, by the name of a storage record. A rule without `isOff` includes it. */
  rules: z.array(dataRuleSchema).max(maxDataRules),
});

/** A rule replaces that of the same name. All else keeps its value. */
export const dataChangeSchema = dataBackupSchema.partial();
export const coverChangeSchema = dataChangeSchema.extend({ kind: z.literal("cover") });

export const clusterBackupSchema = z.object({
  /** Absent while the state is not backed up. */
  spec: backupSpec.optional(),
  data: dataBackupSchema.optional(),
  status: statusSchema.optional(),
  /** The last backup before it was last turned off. */
  lastBeforeOff: z.object({ repository: z.string(), id: z.string(), atMs: z.number() }).optional(),
  /** The log index at which a backup was last requested. */
  requestedIndex: z.int().optional(),
  restoredFrom: restorePointSchema.optional(),
  /** Neither the state nor any volume is backed up, since this cluster may be a rehearsal. */
  isPaused: z.literal(true).optional(),
  /**
   * Writers of shared storage, receivers and hooks are held too. A cluster that 0.3 has rebuilt is
   * only paused: it may be in production, and an upgrade must not stop its services.
   */
  isRehearsal: z.literal(true).optional(),
});

export const clusterBackupCommandSchema = z.object({
  kind: z.literal("update_cluster_backup"),
  change: z.discriminatedUnion("kind", [
    /** Without `spec`, it turns the backup off. Otherwise it also requests one. */
    z.object({
      kind: z.literal("configure"),
      spec: backupSpec.optional(),
      /** Selects the data in the same log entry, so that no interruption can separate the two. */
      data: dataChangeSchema.optional(),
      /** Drops the earlier selection before `data` is applied. That undoes a change. */
      resetsData: z.literal(true).optional(),
    }),
    coverChangeSchema,
    z.object({ kind: z.literal("request") }),
    /** From the leader, after each attempt. */
    z.object({ kind: z.literal("record"), status: statusSchema }),
    /** Precedes everything else that a restore commits, and pauses all backups. */
    z.object({ kind: z.literal("restore"), from: restorePointSchema, spec: backupSpec }),
    z.object({ kind: z.literal("resume") }),
  ]),
});

export type ClusterBackup = Readonly<z.infer<typeof clusterBackupSchema>>;
export type DataChange = Readonly<z.infer<typeof dataChangeSchema>>;
export type DataRule = Readonly<z.infer<typeof dataRuleSchema>>;
export type ClusterBackupStatus = Readonly<z.infer<typeof statusSchema>>;
export type ClusterBackupCommand = Readonly<z.infer<typeof clusterBackupCommandSchema>>;
