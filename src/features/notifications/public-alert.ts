// Decides what part of an alert leaves the cluster, and which alerts count as one.

import { escapeControls } from "../../lib/escape-controls.ts";
import type { ServiceKey } from "../../lib/index.ts";
import { hashText } from "../../lib/text-hash.ts";
import type { PublicAlert } from "../../model/state/automation/receiver.ts";
import type { ClusterState } from "../../model/state/index.ts";
import { findDataRollback } from "../../model/state/restore-points/describe.ts";
import {
  type ActiveAlert,
  type AlertReason,
  alertReasons,
  notificationSubject,
  taskFailureReasons,
} from "../alerts/index.ts";

/**
 * The other reasons whose cause, for the external audience, has only names and numbers. Every reason
 * that is not listed, including a new one, is sent with its fixed description instead.
 */
const reasonsWithPublicCause: ReadonlySet<AlertReason> = new Set([
  "node_lost",
  "node_stale",
  "node_warning",
  "engine_silent",
  "disk_full",
  "disk_unwritable",
  "drain_blocked",
  "no_place",
  "data_lost",
  "volume_split",
  "pool_full",
  "backup_failed",
  "backup_overdue",
  "backup_missing",
  "backup_unsafe",
  "restore_unfinished",
  "dump_not_loaded",
  "backup_shrank",
  "no_backend",
  "job_overdue",
  "update_waits",
  "update_rolled_back",
  "notification_failed",
  "source_unreachable",
  "source_drifted",
  "sync_failed",
  "sync_rolled_back",
  "image_denied",
  "image_check_failed",
]);

/** The leader reports these about itself, but they outlast its term. */
const leaderReasons: ReadonlySet<AlertReason> = new Set([
  "cluster_backup_failed",
  "backups_paused",
]);

const maxSummaryLength = 300;

/** @param alert evaluated for the external audience */
export function toPublicAlert(alert: ActiveAlert): PublicAlert {
  const { severity, reason, namespace, sinceMs } = alert;
  const isTaskFailure = taskFailureReasons.has(reason);
  const isLeaders = leaderReasons.has(reason);
  const key = isTaskFailure ? alert.object : isLeaders ? reason : alert.id;
  const text =
    isTaskFailure || reasonsWithPublicCause.has(reason) ? alert.cause : alertReasons[reason];
  return {
    id: toPublicId(key),
    severity,
    reason,
    object: isLeaders ? "cluster" : alert.object,
    namespace,
    sinceMs,
    summary: toSummary(text),
  };
}

/** Adds the command that returns the data of a failed update, which nobody may have watched. */
export function withWayBack(state: ClusterState, alert: PublicAlert): PublicAlert {
  if (alert.reason !== "update_failed" && alert.reason !== "update_rolled_back") return alert;
  const service = state.services.get(alert.object.slice("service/".length) as ServiceKey);
  const command = service && findDataRollback(state, service);
  if (command === undefined) return alert;
  const wayBack = ` If the old version fails on the newer data: ${command}`;
  const summary = alert.summary.slice(0, maxSummaryLength - wayBack.length).toWellFormed();
  return { ...alert, summary: summary + wayBack };
}

export type Advice = {
  readonly reason: "newer_images";
  readonly namespace: string;
  /** Tells it from other advice with the same reason and namespace. */
  readonly key: string;
  readonly summary: string;
};

export function toPublicAdvice(advice: Advice, nowMs: number): PublicAlert {
  const { reason, namespace, key, summary } = advice;
  return {
    id: toPublicId(`${reason} ${namespace} ${key}`),
    severity: "info",
    reason,
    object: `namespace/${namespace}`,
    namespace,
    sinceMs: nowMs,
    summary: toSummary(summary),
  };
}

function toSummary(text: string): string {
  return escapeControls(text.replaceAll(/\s+/g, " ")).slice(0, maxSummaryLength).toWellFormed();
}

/** An alert about the cluster that does not come from the evaluator. */
export function createClusterAlert(
  reason: "no_quorum" | "too_many_alerts" | "test",
  fields: Pick<PublicAlert, "severity" | "sinceMs" | "summary">,
): PublicAlert {
  return { id: toPublicId(reason), reason, object: "cluster", namespace: null, ...fields };
}

/** The id of the alert that a receiver fails. */
export function failureAlertId(name: string): string {
  return toPublicId(notificationSubject({ kind: "receiver", name }).id);
}

/** Hashed, because some ids contain words of a message. */
function toPublicId(key: string): string {
  return hashText(key, 16);
}
