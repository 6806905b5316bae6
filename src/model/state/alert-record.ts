// What the cluster remembers of its open alerts, so that no restart ends one.
// See docs/design/observability.md#alerts.

import { z } from "zod";
import type { ServiceKey } from "../../lib/index.ts";
import type { JobRun } from "./job-run.ts";

export const maxAlertRecords = 1_000;
export const maxExpiredJobs = 100;

const text = z.string();

/** What the evidence of recovery must cover, beyond the alert's object. */
const recoverySchema = z.object({
  /** The revision whose tasks fail or cannot be created. */
  revision: z.number().optional(),
  /** That revision was still replacing an older one. */
  isUpdate: z.boolean().optional(),
  /** How long a task must run to show that it no longer crashes. */
  stableMs: z.number().optional(),
  /** How many slots had a task, failing or not. */
  slots: z.number().optional(),
  volume: text.optional(),
});

/** Its text is redacted as for notifications, so the Raft log holds no output of a container. */
const alertRecordSchema = z.object({
  id: text,
  severity: z.enum(["broken", "warning"]),
  reason: text,
  object: text,
  namespace: text.nullable(),
  tasks: z.number(),
  sinceMs: z.number(),
  cause: text,
  remedy: text,
  actions: z
    .array(
      z.object({
        kind: text,
        label: text,
        command: text,
        target: text,
        replicas: z.number().optional(),
      }),
    )
    .readonly(),
  recovery: recoverySchema.optional(),
  /** When it was last written, by the leader's wall clock. The problem was present then. */
  recordedAtMs: z.number(),
});

export const recordAlertsSchema = z.object({
  kind: z.literal("record_alerts"),
  put: z.array(alertRecordSchema).max(maxAlertRecords),
  remove: z.array(text).max(maxAlertRecords),
});

export type AlertRecovery = Readonly<z.infer<typeof recoverySchema>>;
export type AlertRecord = Readonly<z.infer<typeof alertRecordSchema>>;
export type RecordAlertsCommand = Readonly<z.infer<typeof recordAlertsSchema>>;

/** A failed job that was removed by its time to live, and not by a user. */
export type ExpiredJob = { readonly key: ServiceKey; readonly run: JobRun };

export function isExpiredJob(
  { expiredJobs = [] }: { readonly expiredJobs?: readonly ExpiredJob[] },
  key: ServiceKey,
): boolean {
  return expiredJobs.some((job) => job.key === key);
}
