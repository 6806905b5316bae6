import { conditionTexts, warningCodes } from "./codes.ts";
import { formatFailure } from "./format-failure.ts";
import { mask } from "./mask.ts";
import type { FailureCode, NodeWarning, PendingReason, TaskFailure } from "./schemas.ts";
import type { WarningFields } from "./warning.ts";

/**
 * Redaction keeps the fields that are listed here and writes a new message from them. It never
 * inspects text, so a new field, a new code or an unknown sentence is hidden until it is listed.
 */

/**
 * The reader of redacted data: a viewer token, or a person outside the cluster (a debug bundle).
 */
export type Audience = "viewer" | "external";

const publicFailureDetails = [
  "container",
  "engineName",
  "exitCode",
  "httpStatus",
  "hook",
  "hookNumber",
  "ports",
  "otherPorts",
  "image",
  "imageProblem",
  "registry",
  "lostPath",
  "dependency",
] as const;

/** Failures whose `output` is the end of the container's log, which a viewer may read anyway. */
const outputFromLog: ReadonlySet<FailureCode> = new Set(["exited", "oom_killed"]);

export function redactFailure(
  { reason, details, output }: TaskFailure,
  audience: Audience,
): TaskFailure {
  const showsOutput = audience === "viewer" && outputFromLog.has(reason);
  const fields = {
    reason,
    details: keep(details, publicFailureDetails),
    ...(output && { output: showsOutput ? output : mask }),
  };
  return { ...fields, message: formatFailure(fields) };
}

const publicPendingDetails = [
  "object",
  "task",
  "node",
  "image",
  "volume",
  "dependency",
  "condition",
  "failedRun",
] as const;

export function redactPending(pending: PendingReason): PendingReason {
  const details = keep(pending.details, publicPendingDetails);
  return {
    reason: pending.reason,
    message: publicPendingMessage({ ...pending, details }),
    details,
  };
}

function publicPendingMessage({ reason, message, details }: PendingReason): string {
  const { task, node, image, dependency, condition = "started", failedRun } = details;
  switch (reason) {
    // The scheduler writes these from names and numbers alone.
    case "unplaceable":
    case "backing_off":
    case "preempting":
    case "awaiting_stop":
    case "locating_storage":
    case "preparing_storage":
    case "awaiting_claim":
    case "awaiting_resume":
    case "config_unavailable":
    case "disruption_budget":
    case "awaiting_member":
    case "member_down":
    case "member_update_failed":
    case "fetching_image":
    case "checking_data":
    case "saving_data":
    case "returning_data":
      return message;
    case "data_unusable":
      return `${task} is not updated: the new version cannot use its files on ${node}.`;
    case "data_unsaved":
      return `${task} is not updated: its data cannot be saved: ${mask}`;
    case "revision_unready":
      return `${task} is not updated: no task of the new revision has become ready.`;
    case "image_unavailable":
      return `${task} is not updated: ${node} cannot fetch ${image}: ${mask}`;
    case "dependency": {
      const run = failedRun === undefined ? "" : `: its run ${failedRun} failed`;
      return `${task} waits for ${dependency} ${conditionTexts[condition]}${run}.`;
    }
    case "unknown":
      return mask;
  }
}

/** The warnings that quote no container, volume driver or firewall hook. */
const publicWarnings: ReadonlySet<NodeWarning["reason"]> = new Set([
  "engine_away",
  "engine_network_broken",
  "node_files_missing",
  "clock_wrong",
  "disk_full",
  "disk_unwritable",
  "disk_slow",
  "link_broken",
  "mtu_black_hole",
  "node_copied",
  "state_diverged",
  "entry_skipped",
  "cluster_key_missing",
  "node_certificate_expiring",
  "proxy_down",
  "proxy_old",
  "port_taken",
  "port_closed",
  "port_blocked",
  "discovery_degraded",
  "isolation_unenforced",
  "address_range_ignored",
  "firewall_stale",
  "keepalived_missing",
  "certificate_failed",
  "issuer_differs",
  "cluster_backup_off",
  "backups_paused",
  "changes_queued",
  "queue_unreadable",
]);

export function redactWarning({
  reason = "unknown",
  message,
  details = {},
}: WarningFields & { readonly message: string }): NodeWarning {
  if (publicWarnings.has(reason)) return { reason, message, details };
  return { reason, message: reason === "unknown" ? mask : warningCodes[reason], details: {} };
}

function keep<Fields extends object>(
  fields: Fields,
  keys: readonly (keyof Fields)[],
): Partial<Fields> {
  const kept: Partial<Fields> = {};
  for (const key of keys) if (fields[key] !== undefined) kept[key] = fields[key];
  return kept;
}
