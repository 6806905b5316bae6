// The settings that protect a volume's data: standby copies, snapshots and off-site backups.

import { z } from "zod";
import { maxCopies } from "./protection-defaults.ts";

export { defaultReplication } from "./protection-defaults.ts";

const positive = z.int().positive();
const natural = z.int().nonnegative();

const copiesSpec = z.strictObject({
  /** Includes the primary. 1 gives snapshots without a standby. */
  count: positive.max(maxCopies),
  intervalMs: positive,
  failover: z.enum(["auto", "manual"]),
  /** A standby that lags by more is promoted only if the operator accepts the loss. */
  maxLossMs: positive,
});

/** How many of the last hours, days and weeks keep a snapshot. */
const retentionSpec = z.strictObject({ hourly: natural, daily: natural, weekly: natural });

/** The settings of a volume that lives in a pool. */
export const replicationSpec = z.strictObject({
  copies: copiesSpec,
  snapshots: retentionSpec,
  /** The room that each copy reserves for this volume's files. It is no limit. */
  sizeBytes: positive.optional(),
});

/** A command that runs in a container before each backup, so that a database can write a dump. */
const backupCommandSpec = z.strictObject({
  /** A script for the container's shell, or a program with its arguments. */
  command: z.union([z.string().min(1), z.array(z.string()).min(1)]),
  /** The file that it writes, as a path in the container. */
  dump: z.string().min(1).max(1_024).optional(),
  /** A Compose service, or a container of a pod. Default: the one that writes to the volume. */
  container: z.string().min(1).optional(),
  timeoutMs: positive.optional(),
});

export const backupSpec = z.strictObject({
  /** A restic repository: `s3:…`, `sftp:…` or an absolute path. */
  repository: z.string().min(1),
  /** The cluster-wide name of the secret with its password and credentials. */
  secret: z.string().min(1),
  cron: z.string(),
  timezone: z.string(),
  keepMs: positive,
  /** How many of the last hours, days, weeks and months keep a backup beyond `keepMs`. */
  thinning: z
    .strictObject({ hourly: positive, daily: positive, weekly: positive, monthly: positive })
    .partial()
    .optional(),
  /** Stops the tasks of a volume without snapshots while it is read. */
  stops: z.literal(true).optional(),
  before: backupCommandSpec.optional(),
  /** The operator accepts that a database in the volume is read while it runs. */
  acceptsLive: z.literal(true).optional(),
});

/** How the cluster's backup treats data that has no repository of its own. */
export const coverageSpec = backupSpec
  .pick({ cron: true, timezone: true, stops: true, before: true, acceptsLive: true })
  .partial()
  .extend({ isOff: z.literal(true).optional() });

/** The fields that a service's volume settings, persistent volumes and storage classes share. */
export const protectionFields = {
  replication: replicationSpec.optional(),
  backup: backupSpec.optional(),
  coverage: coverageSpec.optional(),
};

export type ReplicationSpec = z.infer<typeof replicationSpec>;
export type BackupCommand = z.infer<typeof backupCommandSpec>;
export type BackupSpec = z.infer<typeof backupSpec>;
export type CoverageSpec = z.infer<typeof coverageSpec>;
export type Protection = z.infer<z.ZodObject<typeof protectionFields>>;
