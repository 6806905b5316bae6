// Decides whether an alert that is no longer detected has ended. A detector also finds nothing when
// its inputs are missing: a daemon has restarted, a node is down, or a task is being replaced.

import { findPrimaryFault, protectedVolumeViews } from "../../api/views/protected-volumes.ts";
import type { NodeId, ServiceKey } from "../../lib/index.ts";
import { clusterBackupWarnings } from "../../model/state/backups/cluster-backup-warnings.ts";
import { groupOfVolume } from "../../model/state/replication/groups.ts";
import { poolStatusOf } from "../../model/state/replication/standby-rules.ts";
import { hasOneHolder } from "./address-alerts.ts";
import { type AlertReason, type OpenAlert, objectNameOf } from "./alert.ts";
import { isBackendKnown } from "./backend-alerts.ts";
import { type AlertContext, type EvaluatedService, toEvaluatedService } from "./context.ts";
import { hasJobRecovered } from "./job-alerts.ts";
import { hasRechecked, isReporting, isViewSettled } from "./reporting.ts";
import { areTasksPlaced, haveTasksRecovered } from "./task-recovery.ts";

type Evidence = (context: AlertContext, alert: OpenAlert) => boolean;

/** The detector reads only durable state, so its silence is the evidence. */
const durable: Evidence = () => true;

const tasksServe = ofService(haveTasksRecovered);
const tasksArePlaced = ofService(areTasksPlaced);
const nodeReports = ofNode(isReporting);
const nodeHasRechecked = ofNode(hasRechecked);
const allNodesReport: Evidence = (context, alert) =>
  context.state.nodes.keys().every((id) => isReporting(context, id)) ||
  isViewSettled(context, alert);

const evidenceByReason: Readonly<Record<AlertReason, Evidence>> = {
  no_quorum: ({ log }) => log.hasQuorum,
  node_lost: nodeReports,
  node_stale: nodeReports,
  engine_silent: nodeReports,
  disk_full: ofNode(
    (context, id) =>
      isReporting(context, id) && context.observations.reports.get(id)?.usage !== undefined,
  ),
  disk_unwritable: nodeHasRechecked,
  port_closed: nodeHasRechecked,
  link_broken: nodeHasRechecked,
  mtu_black_hole: nodeHasRechecked,
  clock_wrong: nodeHasRechecked,
  proxy_down: nodeHasRechecked,
  proxy_old: nodeHasRechecked,
  node_copied: nodeHasRechecked,
  entry_skipped: nodeHasRechecked,
  pod_api_refused: nodeHasRechecked,
  node_warning: nodeHasRechecked,
  drain_blocked: ofNode(
    (context, id, alert) =>
      context.state.nodes.get(id)?.eligibility !== "drain" || isViewSettled(context, alert),
  ),
  address_unheld: hasOneHolder,
  address_holder_unready: hasOneHolder,
  address_conflict: hasOneHolder,
  address_hook_failed: durable,
  address_suspended: durable,
  keepalived_missing: nodeHasRechecked,
  key_rotation_stuck: ({ state }) => state.keyring?.rotation === undefined,
  node_hook_failed: durable,
  data_lost: durable,
  volume_split: durable,
  primary_down: hasVolumeRecovered,
  volume_degraded: hasVolumeRecovered,
  failover_unavailable: hasVolumeRecovered,
  volume_operation_failed: hasVolumeRecovered,
  pool_full: hasVolumeRecovered,
  pool_error: hasVolumeRecovered,
  data_diverged: hasVolumeRecovered,
  backup_failed: durable,
  backup_overdue: durable,
  backup_missing: durable,
  backup_unsafe: durable,
  restore_unfinished: durable,
  dump_not_loaded: durable,
  backup_shrank: durable,
  backup_check_failed: durable,
  backup_prune_failed: durable,
  cluster_backup_failed: hasLeaderWarningEnded,
  cluster_backup_off: durable,
  backups_paused: hasLeaderWarningEnded,
  notification_failed: durable,
  no_place: tasksArePlaced,
  dependency: tasksArePlaced,
  image_unavailable: tasksServe,
  image_denied: durable,
  image_check_failed: durable,
  start_failed: tasksServe,
  crash_loop: tasksServe,
  out_of_memory: tasksServe,
  unhealthy: tasksServe,
  not_listening: tasksServe,
  no_backend: isBackendKnown,
  start_slow: tasksServe,
  task_paused: tasksServe,
  task_failed: tasksServe,
  update_failed: tasksServe,
  update_stalled: tasksServe,
  update_waits: durable,
  update_rolled_back: durable,
  update_check_failed: durable,
  policy_violation: durable,
  setting_ignored: durable,
  class_undecided: durable,
  job_failed: ofService((_, { service }) => hasJobRecovered(service)),
  job_overdue: durable,
  source_unreachable: durable,
  sync_failed: durable,
  sync_rolled_back: durable,
  source_drifted: durable,
  certificate: durable,
  issuer_differs: allNodesReport,
  settings_differ: allNodesReport,
  program_missing: nodeHasRechecked,
  token_expiring: durable,
  change_refused: durable,
};

/** Whether there is evidence of recovery, or a user has removed the alert's object. */
export function hasRecovered(context: AlertContext, alert: OpenAlert): boolean {
  // Outboxes, and the records of a newer leader, have further reasons.
  const byReason: Partial<Record<string, Evidence>> = evidenceByReason;
  return byReason[alert.reason]?.(context, alert) ?? true;
}

function ofNode(check: (context: AlertContext, id: NodeId, alert: OpenAlert) => boolean): Evidence {
  return (context, alert) => {
    const node = context.state.nodes.values().find(({ name }) => name === objectNameOf(alert));
    return node === undefined || check(context, node.id, alert);
  };
}

function ofService(
  check: (context: AlertContext, subject: EvaluatedService, alert: OpenAlert) => boolean,
): Evidence {
  return (context, alert) => {
    const key = objectNameOf(alert) as ServiceKey;
    const service = context.state.services.get(key);
    if (service === undefined || service.spec.isStopped) return true;
    return check(context, toEvaluatedService(context, key, service), alert);
  };
}

/** The leader reports these about itself, so the next leader's alert replaces its predecessor's. */
function hasLeaderWarningEnded(context: AlertContext, { reason }: OpenAlert): boolean {
  const { state, observations, log, nowMs } = context;
  const persists = clusterBackupWarnings(state, nowMs).some((warning) => warning.reason === reason);
  const report = log.leader === undefined ? undefined : observations.reports.get(log.leader);
  return !persists || (report?.warnings ?? []).some((warning) => warning.reason === reason);
}

/** These come from the report about a pool, which may be a standby's. */
const poolReasons: ReadonlySet<string> = new Set<AlertReason>([
  "pool_full",
  "pool_error",
  "data_diverged",
]);

function hasVolumeRecovered(context: AlertContext, alert: OpenAlert): boolean {
  const { state, observations, log } = context;
  const volume = alert.recovery?.volume ?? objectNameOf(alert);
  const group = groupOfVolume(state, volume);
  if (group === undefined) return true;
  if (!log.hasQuorum || findPrimaryFault(context, group)) return false;
  if (alert.reason === "volume_degraded" && lacksCopies(context, volume)) return false;
  if (!poolReasons.has(alert.reason)) return isReporting(context, group.primary);
  return [group.primary, ...group.standbys]
    .filter((id) => state.nodes.has(id))
    .every((id) => hasRechecked(context, id, alert) && poolStatusOf(observations, group, id));
}

/** No alert is raised while a new standby gets its first copy, but the volume is still at risk. */
function lacksCopies(context: AlertContext, volume: string): boolean {
  return protectedVolumeViews(context).some(
    ({ name, copiesInSync, desiredCopies }) => name === volume && copiesInSync < desiredCopies,
  );
}
