import { assertNever } from "../../../lib/index.ts";
import { admitToken } from "../admission/admit.ts";
import { checkReservedPorts, listPortRequests } from "../admission/reserved-ports.ts";
import { withRestrictedNamespaces } from "../admission/restricted-namespaces.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import { checkTokenValidity, describeTokenRefusal, type TokenAuthority } from "../authority.ts";
import type { Restore } from "../backups/restore-record.ts";
import type { ClusterState } from "../cluster-state.ts";
import { changeLimits, limitsOf } from "../limits/limits.ts";
import { setQuota } from "../quota.ts";
import { bindVolume } from "../volumes/synced-volumes.ts";
import { recordAlerts } from "./apply-alerts.ts";
import { putAutomation, removeAutomation } from "./apply-automations.ts";
import { markVolume } from "./apply-claims.ts";
import { updateClusterBackup } from "./apply-cluster-backup.ts";
import { putHosts, putHttps } from "./apply-https.ts";
import { cancelRuns, deleteRun, suspendSchedule, triggerJob } from "./apply-jobs.ts";
import { recordKeyHolders, rotateKey, usesRetiredKey } from "./apply-keys.ts";
import { removeNamespace } from "./apply-namespaces.ts";
import {
  admitNode,
  announceShutdown,
  bootstrap,
  cordonNode,
  endLeaseExtension,
  endShutdown,
  extendLeases,
  labelNode,
  putToken,
  raiseClusterVersion,
  recover,
  removeNode,
  revokeToken,
  setEligibility,
} from "./apply-nodes.ts";
import { deleteObject, putObject, recordInspections } from "./apply-objects.ts";
import { releaseOwner, setOwners } from "./apply-owners.ts";
import { editPod } from "./apply-pod-edits.ts";
import { dropReplacedData } from "./apply-replaced-data.ts";
import { dropRestorePoint, recordReleaseData } from "./apply-restore-points.ts";
import { recordRestore } from "./apply-restores.ts";
import { rollBackService } from "./apply-rollback.ts";
import { controlRollout } from "./apply-rollout.ts";
import { autoscaleService } from "./apply-scaling.ts";
import { controlService } from "./apply-service-control.ts";
import { putServices, removeServices, scaleService } from "./apply-services.ts";
import { stopTask } from "./apply-stop-task.ts";
import { applyStorage } from "./apply-storage.ts";
import { putValue, removeValue } from "./apply-stored-values.ts";
import { recordLease, updateTasks } from "./apply-tasks.ts";
import { createVolumeGroup, updateVolumeGroup } from "./apply-volume-groups.ts";
import { forgetVolume, lockVolumes, unlockVolumes } from "./apply-volumes.ts";
import type { Command } from "./command.ts";
import { translateVersions } from "./expected-versions.ts";
import { reconcile } from "./reconcile-passes.ts";

/**
 * The Raft state machine: applies one command at one log index. Every node must reach the same
 * state, so it reads no clock, uses no randomness and never throws for bad input. A rejected
 * command changes only the index. Rejection messages are not part of the state, and may differ
 * between releases.
 *
 * These are the rules of this release's cluster version, whatever the state has. To find out what a
 * command would do in a cluster, call `preview`.
 */
export function apply(before: ClusterState, index: number, command: Command): ApplyResult {
  const portRefusal = checkReservedPorts(command, { state: before });
  if (portRefusal) return { state: { ...before, index }, outcome: portRefusal };
  if (usesRetiredKey(before, command)) {
    const message = "The cluster key was rotated while this change was on its way. Try again.";
    return rejected({ ...before, index }, "stale", message);
  }
  if (command.kind === "put_services" && command.endsRestore)
    return endRestoreAndDeploy(before, index, command, command.endsRestore);
  return reconcile(before, command, applyCommand({ ...before, index }, command));
}

/** Applies both or neither. The release then sees the services as the restore leaves them. */
function endRestoreAndDeploy(
  before: ClusterState,
  index: number,
  { endsRestore: _ended, ...deploy }: CommandOf<"put_services">,
  restore: Restore,
): ApplyResult {
  const { nowMs } = deploy;
  const ended = apply(before, index, { kind: "record_restore", restore, hasEnded: true, nowMs });
  if (ended.outcome.kind === "rejected") return ended;
  const expected = translateVersions(deploy.expected ?? {}, { from: before, to: ended.state });
  const { state, outcome } = apply(ended.state, index, { ...deploy, expected });
  return { state: outcome.kind === "rejected" ? { ...before, index } : state, outcome };
}

function applyCommand(state: ClusterState, command: Command): ApplyResult {
  switch (command.kind) {
    case "bootstrap":
      return bootstrap(state, command);
    case "raise_rules":
      return raiseClusterVersion(state, command);
    case "set_max_voters":
      return accepted({ ...state, maxVoters: command.maxVoters });
    case "set_limits":
      return accepted({ ...state, limits: changeLimits(limitsOf(state), command.limits) });
    case "name_cluster":
      return accepted({ ...state, name: command.name });
    case "put_automation":
      return putAutomation(state, command);
    case "remove_automation":
      return removeAutomation(state, command);
    case "update_cluster_backup":
      return updateClusterBackup(state, command);
    case "record_alerts":
      return recordAlerts(state, command);
    case "note_deed":
      return accepted(state);
    case "admit_node":
      return admitNode(state, command);
    case "set_eligibility":
      return setEligibility(state, command);
    case "cordon_node":
      return cordonNode(state, command);
    case "announce_shutdown":
      return announceShutdown(state, command);
    case "end_shutdown":
      return endShutdown(state, command);
    case "extend_leases":
      return extendLeases(state, command);
    case "end_lease_extension":
      return endLeaseExtension(state, command);
    case "record_lease":
      return recordLease(state, command);
    case "label_node":
      return labelNode(state, command);
    case "remove_node":
      return removeNode(state, command);
    case "recover":
      return recover(state, command);
    case "record_restore":
      return recordRestore(state, command);
    case "drop_replaced_data":
      return dropReplacedData(state, command);
    case "record_release_data":
      return recordReleaseData(state, command);
    case "drop_restore_point":
      return dropRestorePoint(state, command);
    case "lock_volumes":
      return lockVolumes(state, command);
    case "unlock_volumes":
      return unlockVolumes(state, command);
    case "forget_volume":
      return forgetVolume(state, command);
    case "claim_storage":
    case "mark_storage":
    case "mark_read_path":
    case "reset_storage":
    case "adopt_storage":
    case "record_backup":
    case "record_restore_point":
    case "alias_storage":
    case "unprotect_storage":
    case "restore_storage":
      return applyStorage(state, command);
    case "create_volume_group":
      return createVolumeGroup(state, command);
    case "update_volume_group":
      return updateVolumeGroup(state, command);
    case "mark_volume":
      return markVolume(state, command);
    case "rotate_key":
      return rotateKey(state, command);
    case "record_key_holders":
      return recordKeyHolders(state, command);
    case "put_token":
      return putToken(state, command);
    case "revoke_token":
      return revokeToken(state, command);
    case "put_services":
      return putServices(state, command);
    case "scale_service":
      return scaleService(state, command);
    case "autoscale_service":
      return autoscaleService(state, command);
    case "remove_services":
      return removeServices(state, command);
    case "remove_namespace":
      return removeNamespace(state, command);
    case "set_quota":
      return setQuota(state, command);
    case "set_owners":
      return setOwners(state, command);
    case "release_owner":
      return releaseOwner(state, command);
    case "put_object":
      return putObject(state, command);
    case "delete_object":
      return deleteObject(state, command);
    case "record_inspections":
      return recordInspections(state, command);
    case "edit_pod":
      return editPod(state, command);
    case "put_value":
      return putValue(state, command);
    case "remove_value":
      return removeValue(state, command);
    case "put_https":
      return putHttps(state, command);
    case "put_hosts":
      return putHosts(state, command);
    case "bind_volume":
      return bindVolume(state, command);
    case "update_tasks":
      return updateTasks(state, command);
    case "roll_back_service":
      return rollBackService(state, command);
    case "steer_service":
      return controlService(state, command);
    case "steer_rollout":
      return controlRollout(state, command);
    case "stop_task":
      return stopTask(state, command);
    case "delete_run":
      return deleteRun(state, command);
    case "cancel_runs":
      return cancelRuns(state, command);
    case "trigger_job":
      return triggerJob(state, command);
    case "suspend_schedule":
      return suspendSchedule(state, command);
    default:
      return assertNever(command);
  }
}

/**
 * Like {@link apply}, but first checks the command's token and admission as of its position in the
 * log, however long it was in flight.
 */
export function applyAuthorized(
  authority: TokenAuthority | undefined,
  before: ClusterState,
  index: number,
  command: Command,
): ApplyResult {
  const refusal =
    authority && checkTokenValidity(before.tokens.get(authority.tokenId), authority.nowMs);
  if (refusal === undefined) {
    const denial = admitToken(authority?.tokenId, command, { state: before });
    if (denial) return rejected({ ...before, index }, denial.code, denial.message);
    const isRestricted = authority && before.tokens.get(authority.tokenId)?.role === "deploy";
    return isRestricted ? applyRestricted(before, index, command) : apply(before, index, command);
  }
  const { message, ...fields } = describeTokenRefusal(refusal);
  return rejected({ ...before, index }, "token_invalid", message, fields);
}

/** Like {@link apply}, for an admitted command of a deploy token, pod or Git source. */
export function applyRestricted(
  before: ClusterState,
  index: number,
  command: Command,
): ApplyResult {
  const { state, outcome } = apply(before, index, command);
  if (outcome.kind === "rejected") return { state, outcome };
  const publishers = listPortRequests(before, command).map(({ namespace }) => namespace);
  return { state: withRestrictedNamespaces(state, publishers), outcome };
}

/** Rejects an entry that cannot be decoded, identically on every node. */
export function applyUnreadable(before: ClusterState, index: number): ApplyResult {
  return rejected({ ...before, index }, "invalid", "The Raft log entry contains no valid command.");
}
