import { shouldRun } from "../../api/views/rollout/replica-failures.ts";
import { counted } from "../../lib/index.ts";
import { truncateTexts } from "../../model/reasons/failure.ts";
import { redactWarning } from "../../model/reasons/redact.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { runsPerNode } from "../../model/spec/index.ts";
import {
  type ClusterNode,
  fullDiskPercent,
  maxReasonLength,
  type NodeReport,
  neededVolumesOn,
  onsetKeys,
  type PortProblem,
  storageLeftOn,
} from "../../model/state/index.ts";
import { doctor, findHolder, removeNode, startDaemon, typed, typedOn } from "./actions.ts";
import { type Finding, ofNode } from "./concern.ts";
import { isToldOfByQuorum } from "./decisions.ts";
import { onsetOf, type Scene, silentSinceMs } from "./scene.ts";
import { warningFinding } from "./warnings.ts";
import { byCount, clause, sentence } from "./words.ts";

/**
 * Detects the problems of one node. The report of an unreachable node is ignored, since it may be
 * stale.
 */
export function machineFindings(scene: Scene, node: ClusterNode): readonly Finding[] {
  const sinceMs = silentSinceMs(scene, node);
  if (sinceMs !== undefined)
    return isToldOfByQuorum(scene, node.id) ? [] : [lost(scene, node, sinceMs)];
  const report = scene.observations.reports.get(node.id);
  const warnings = node.id === scene.self ? scene.warnings : (report?.warnings ?? []);
  const away = warnings.find(({ reason }) => reason === "engine_away");
  const others = warnings.filter((warning) => warning !== away);
  const isSilent = report?.isEngineSilent === true;
  return [
    ...(isSilent || away ? [silentEngine(scene, node, away, isSilent)] : []),
    ...(report === undefined ? [] : fullDisk(scene, node, report)),
    ...(report?.portProblems ?? []).map((problem) => closedPort(scene, node, problem)),
    ...others.map((warning) =>
      warningFinding(scene, node, truncateTexts(warning, maxReasonLength)),
    ),
  ];
}

function lost(scene: Scene, node: ClusterNode, sinceMs: number): Finding {
  const { state, observations } = scene;
  const { id, name, eligibility } = node;
  const member = observations.members.get(id);
  const left = [...state.tasks.values()].filter((task) => task.nodeId === id && shouldRun(task));
  const movable = left.filter(({ service }) => {
    const mode = state.services.get(service)?.spec.mode;
    return mode !== undefined && !runsPerNode(mode);
  }).length;
  const hasStopped = member?.status === "left";
  const what = hasStopped
    ? `The daemon on ${name} was stopped`
    : member?.isGone === true
      ? `The daemon on ${name} has exited`
      : `${name} is unreachable`;
  const rest = `, and ${counted(movable, "task")} on it ${byCount(movable, "is", "are")} not replaced yet`;
  const hasEnded = hasStopped || member?.isGone === true;
  const back = hasEnded
    ? `Start the daemon on ${name}, or boot the host if it is off`
    : `Check that ${name} is up, its daemon is running and ${node.address} is reachable`;
  const hasData =
    (storageLeftOn(state, [id], scene.observations) ?? neededVolumesOn(state, [id])).length > 0;
  const forGood = hasData
    ? "it holds the only copy of some volumes"
    : "if it is permanently lost, remove it";
  const removal =
    left.length === 0 ? removeNode(name) : typed("Remove", `skein node rm --force ${name}`, name);
  // systemd restarts a daemon that fails. If it stays down, the journal has the cause.
  const there = [
    startDaemon(name),
    ...(hasStopped ? [] : [typedOn(name, "Journal", "sudo journalctl -u skein")]),
  ];
  const mayRemove = !hasData && movable === 0 && scene.log.hasQuorum;
  return {
    ...ofNode(name, "node_lost"),
    severity: eligibility === "drain" && movable === 0 ? "warning" : "broken",
    tasks: movable,
    sinceMs,
    cause: `${what}${movable === 0 ? "" : rest}.`,
    remedy: `${back}; ${forGood}.`,
    actions: [doctor(name), ...(hasEnded ? there : []), ...(mayRemove ? [removal] : [])],
  };
}

/** @param isSustained the outage is longer than an engine restart, so failover has begun */
function silentEngine(
  scene: Scene,
  { id, name }: ClusterNode,
  away: NodeWarning | undefined,
  isLong: boolean,
): Finding {
  const first = away && onsetOf(scene, id, onsetKeys.warning(away));
  const effect = isLong
    ? "no new tasks are scheduled there, and its tasks are rescheduled where possible"
    : "if this continues, its tasks will be rescheduled";
  return {
    ...ofNode(name, "engine_silent"),
    severity: isLong ? "broken" : "warning",
    tasks: 0,
    sinceMs: (first ?? onsetOf(scene, id, onsetKeys.engine))?.sinceMs,
    cause: `The container engine on ${name} is not responding: ${effect}.`,
    remedy: `Restart the container engine on ${name}${isLong ? "" : ", unless it is already restarting"}.`,
    actions: [typedOn(name, "Restart", "sudo systemctl restart docker"), doctor(name)],
  };
}

function fullDisk(scene: Scene, { id, name }: ClusterNode, report: NodeReport): Finding[] {
  const percent = fullDiskPercent(report);
  if (percent === undefined) return [];
  return [
    {
      ...ofNode(name, "disk_full"),
      severity: "warning",
      tasks: 0,
      sinceMs: onsetOf(scene, id, onsetKeys.disk)?.sinceMs,
      cause: `The disk of ${name} is ${percent}% full, and the daemon exits if it cannot write the Raft log.`,
      remedy: `Free disk space on ${name}, for example by pruning unused images.`,
      actions: [typed("Prune images", "skein image prune", name)],
    },
  ];
}

function closedPort(scene: Scene, { id, name }: ClusterNode, problem: PortProblem): Finding {
  const key = onsetKeys.port(problem);
  const { reason, message, details } = scene.audience ? redactWarning(problem) : problem;
  const { summary = message, remedy, service } = details ?? {};
  const namespace = service?.split("/")[0] ?? null;
  const holder = findHolder(name, problem.port);
  return {
    ...ofNode(name, "port_closed", service === undefined ? key : `${key}:${service}`),
    namespace,
    severity: "broken",
    tasks: 0,
    sinceMs: onsetOf(scene, id, key)?.sinceMs,
    cause: `On ${name}, ${clause(summary)}.`,
    remedy: sentence(remedy ?? `free the port on ${name}, or publish a different one`),
    actions: [...(reason === "port_taken" ? [holder] : []), doctor(name)],
  };
}
