import { shouldRun } from "../../api/views/rollout/replica-failures.ts";
import { type NodeId, pluralize } from "../../lib/index.ts";
import { rejoinCommand } from "../../lib/rejoin-command.ts";
import { warningCodes } from "../../model/reasons/codes.ts";
import { truncateTexts } from "../../model/reasons/failure.ts";
import { redactWarning } from "../../model/reasons/redact.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodePlaceholder } from "../../model/reasons/warning.ts";
import { runsPerNode } from "../../model/spec/index.ts";
import {
  type ClusterNode,
  fullDiskPercent,
  maxReasonLength,
  memberStatus,
  type NodeReport,
  onsetKeys,
  type PortProblem,
  storageLeftOn,
  tasksOnNode,
} from "../../model/state/index.ts";
import { isShuttingDown } from "../../model/state/scheduling/shutdown.ts";
import {
  commandAction,
  doctorAction,
  findPortOwnerAction,
  nodeCommandAction,
  removeNodeAction,
  startDaemonAction,
} from "./actions.ts";
import { type AlertCandidate, type AlertReason, nodeSubject } from "./alert.ts";
import { type AlertContext, findOnset, unreachableSinceMs } from "./context.ts";
import { byCount, toClause, toSentence } from "./grammar.ts";
import { isCoveredByQuorumAlert } from "./quorum-alerts.ts";

/**
 * Detects the problems of one node. The report of an unreachable node is ignored, since it may be
 * stale.
 */
export function detectNodeAlerts(
  context: AlertContext,
  node: ClusterNode,
): readonly AlertCandidate[] {
  if (standsBack(context, node)) return [nodeStaleAlert(context, node)];
  // Its absence is expected, until the leader declares it overdue.
  if (isShuttingDown(node)) return [];
  const sinceMs = unreachableSinceMs(context, node);
  if (sinceMs !== undefined)
    return isCoveredByQuorumAlert(context, node.id) ? [] : [nodeLostAlert(context, node, sinceMs)];
  const report = context.observations.reports.get(node.id);
  const warnings = node.id === context.self ? context.warnings : (report?.warnings ?? []);
  const engineWarning = warnings.find(({ reason }) => reason === "engine_away");
  const others = warnings.filter((warning) => warning !== engineWarning);
  const isSilent = report?.isEngineSilent === true;
  return [
    ...(isSilent || engineWarning ? [engineDownAlert(context, node, engineWarning, isSilent)] : []),
    ...(report === undefined ? [] : detectFullDisk(context, node, report)),
    ...(report?.portProblems ?? []).map((problem) => portClosedAlert(context, node, problem)),
    ...others.map((warning) =>
      nodeWarningAlert(context, node, truncateTexts(warning, maxReasonLength)),
    ),
  ];
}

/** While the node is alive, it was a clone that stood back, which the node reports by itself. */
function standsBack({ self, observations }: AlertContext, { id }: ClusterNode): boolean {
  const isAlive = (node: NodeId) => node === self || memberStatus(observations, node) === "alive";
  if (isAlive(id)) return false;
  return observations.reports
    .values()
    .some((report) => report.stalePeers?.includes(id) === true && isAlive(report.nodeId));
}

function nodeStaleAlert({ observations }: AlertContext, { id, name }: ClusterNode): AlertCandidate {
  return {
    ...nodeSubject(name, "node_stale"),
    severity: "broken",
    tasks: 0,
    sinceMs: observations.members.get(id)?.sinceMs,
    cause: `${name} stands back, because its disk is older than the cluster's knowledge of it: it is a clone, a VM snapshot or a restored backup.`,
    remedy: `If the current disk of ${name} still exists, start that one. Otherwise rejoin ${name} with a new token, which keeps its volumes.`,
    actions: [
      commandAction("Create a token", "skein token create"),
      nodeCommandAction(name, "Rejoin", rejoinCommand),
    ],
  };
}

function nodeLostAlert(context: AlertContext, node: ClusterNode, sinceMs: number): AlertCandidate {
  const { state, observations } = context;
  const { id, name, eligibility } = node;
  const member = observations.members.get(id);
  const remaining = tasksOnNode(state, id).filter(shouldRun);
  const movable = remaining.filter(({ service }) => {
    const mode = state.services.get(service)?.spec.mode;
    return mode !== undefined && !runsPerNode(mode);
  }).length;
  const hasStopped = member?.status === "left";
  const what = hasStopped
    ? `The daemon on ${name} was stopped`
    : member?.isGone === true
      ? `The daemon on ${name} has exited`
      : `${name} is unreachable`;
  const rest = `, and ${pluralize(movable, "task")} on it ${byCount(movable, "is", "are")} not replaced yet`;
  const hasExited = hasStopped || member?.isGone === true;
  const recovery = hasExited
    ? `Start the daemon on ${name}, or boot the host if it is off`
    : `Check that ${name} is up, its daemon is running and ${node.address} is reachable`;
  const data = storageLeftOn(state, [id], observations);
  const hasData = data.length > 0;
  const removalAdvice = hasData
    ? `it holds the ${data.every((each) => "standbys" in each) ? "primary" : "only"} copy of some volumes`
    : "if it is permanently lost, remove it";
  const removal =
    remaining.length === 0
      ? removeNodeAction(name)
      : commandAction("Remove", `skein node rm --force ${name}`, name);
  // systemd restarts a daemon that fails. If it stays down, the journal has the cause.
  const hostActions = [
    startDaemonAction(name),
    ...(hasStopped ? [] : [nodeCommandAction(name, "Journal", "sudo journalctl -u skein")]),
  ];
  const mayRemove = !hasData && movable === 0 && context.log.hasQuorum;
  return {
    ...nodeSubject(name, "node_lost"),
    severity: eligibility === "drain" && movable === 0 ? "warning" : "broken",
    tasks: movable,
    sinceMs,
    cause: `${what}${movable === 0 ? "" : rest}.`,
    remedy: `${recovery}; ${removalAdvice}.`,
    actions: [
      doctorAction(name),
      ...(hasExited ? hostActions : []),
      ...(mayRemove ? [removal] : []),
    ],
  };
}

/** @param isSustained the outage is longer than an engine restart, so failover has begun */
function engineDownAlert(
  context: AlertContext,
  { id, name }: ClusterNode,
  engineWarning: NodeWarning | undefined,
  isSustained: boolean,
): AlertCandidate {
  const first = engineWarning && findOnset(context, id, onsetKeys.warning(engineWarning));
  const effect = isSustained
    ? "no new tasks are scheduled there, and its tasks are rescheduled where possible"
    : "if this continues, its tasks will be rescheduled";
  return {
    ...nodeSubject(name, "engine_silent"),
    severity: isSustained ? "broken" : "warning",
    tasks: 0,
    sinceMs: (first ?? findOnset(context, id, onsetKeys.engine))?.sinceMs,
    cause: `The container engine on ${name} is not responding: ${effect}.`,
    remedy: `Restart the container engine on ${name}${isSustained ? "" : ", unless it is already restarting"}.`,
    actions: [
      nodeCommandAction(name, "Restart", "sudo systemctl restart docker"),
      doctorAction(name),
    ],
  };
}

function detectFullDisk(
  context: AlertContext,
  { id, name }: ClusterNode,
  report: NodeReport,
): AlertCandidate[] {
  const percent = fullDiskPercent(report);
  if (percent === undefined) return [];
  return [
    {
      ...nodeSubject(name, "disk_full"),
      severity: "warning",
      tasks: 0,
      sinceMs: findOnset(context, id, onsetKeys.disk)?.sinceMs,
      cause: `The disk of ${name} is ${percent}% full, and the daemon exits if it cannot write the Raft log.`,
      remedy: `Free disk space on ${name}, in the file system of its data directory, for example by pruning unused images.`,
      actions: [commandAction("Prune images", "skein image prune", name)],
    },
  ];
}

function portClosedAlert(
  context: AlertContext,
  { id, name }: ClusterNode,
  problem: PortProblem,
): AlertCandidate {
  const key = onsetKeys.port(problem);
  const { reason, message, details } = context.audience ? redactWarning(problem) : problem;
  const { summary = message, remedy, service } = details ?? {};
  const namespace = service?.split("/")[0] ?? null;
  const holder = findPortOwnerAction(name, problem.port);
  return {
    ...nodeSubject(name, "port_closed", service === undefined ? key : `${key}:${service}`),
    namespace,
    severity: "broken",
    tasks: 0,
    sinceMs: findOnset(context, id, key)?.sinceMs,
    cause: `On ${name}, ${toClause(summary)}.`,
    remedy: toSentence(remedy ?? `free the port on ${name}, or publish a different one`),
    actions: [...(reason === "port_taken" ? [holder] : []), doctorAction(name)],
  };
}

/** The warnings that have an alert reason of their own. */
const dedicatedReasons = [
  "disk_full",
  "disk_unwritable",
  "clock_wrong",
  "node_copied",
  "entry_skipped",
  "proxy_old",
  "proxy_down",
  "link_broken",
  "mtu_black_hole",
  "cluster_backup_failed",
  "backups_paused",
  "keepalived_missing",
  "program_missing",
  "pod_api_refused",
] as const;
const brokenReasons: ReadonlySet<AlertReason> = new Set([
  "disk_unwritable",
  "proxy_down",
  "link_broken",
  "mtu_black_hole",
]);

/** Turns a warning that a node reports about itself into an alert. */
function nodeWarningAlert(
  context: AlertContext,
  { id, name }: ClusterNode,
  reported: NodeWarning,
): AlertCandidate {
  const warning = context.audience ? redactWarning(reported) : reported;
  const {
    summary = warning.message,
    remedy = `run diagnostics on ${name}`,
    command,
  } = warning.details;
  const reason = dedicatedReasons.find((each) => each === warning.reason) ?? "node_warning";
  // Notifications send this cause, and the warning's own text may quote a program.
  const text =
    context.audience === "external" && reason === "node_warning"
      ? warningCodes[warning.reason]
      : summary;
  return {
    // The key derives from the message, so the id must use the redacted warning.
    ...nodeSubject(name, reason, onsetKeys.warning(warning)),
    recordId: nodeSubject(name, reason, onsetKeys.warning(redactWarning(reported))).id,
    severity: brokenReasons.has(reason) ? "broken" : "warning",
    tasks: 0,
    sinceMs: findOnset(context, id, onsetKeys.warning(reported))?.sinceMs,
    cause: toSentence(toClause(text)).replaceAll(nodePlaceholder, name),
    remedy: toSentence(remedy).replaceAll(nodePlaceholder, name),
    actions: [command ? nodeCommandAction(name, "Fix", command) : doctorAction(name)],
  };
}
