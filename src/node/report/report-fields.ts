// Says for each field of the node report how a change travels, and how soon.

import {
  type ClusterState,
  fullDiskPercent,
  isFinal,
  type NodeReport,
  sameValue,
  type TaskStatus,
  tasksOnNode,
} from "../../model/state/index.ts";

/**
 * Every gossiped report has all fields. With `ack`, the leader gets each change from an ack, since
 * one log entry changes the field on all nodes. With `both`, that holds for a part of the field.
 */
type Channel = "gossip" | "ack" | "both";

/**
 * When a change causes a gossiped report.
 *
 * - `immediate`: another node acts on it, or waits for it.
 * - `progress`: after a delay that is short unless many nodes are busy, because users watch it.
 * - `periodic`: with the next periodic report.
 * - `on_fault`: likewise, but only while a fault requires that others see this node's log position.
 *   One log entry, or one failed voter, changes such a field on many nodes.
 */
type Urgency = "immediate" | "progress" | "periodic" | "on_fault";

export type ChangeTest = (report: NodeReport, last: NodeReport, state: ClusterState) => boolean;

export type FieldRule = {
  readonly channel: Channel;
  readonly urgency: Urgency;
  /** Selects the changes that are immediate, although the field's urgency is lower. */
  readonly isImmediate?: ChangeTest;
};

export const reportFields = {
  // Fixed while the daemon runs.
  nodeId: { channel: "gossip", urgency: "periodic" },
  skeinVersion: { channel: "gossip", urgency: "periodic" },
  rules: { channel: "gossip", urgency: "periodic" },
  runtime: { channel: "gossip", urgency: "periodic" },
  runtimeVersion: { channel: "gossip", urgency: "periodic" },
  platform: { channel: "gossip", urgency: "periodic" },
  kernel: { channel: "gossip", urgency: "periodic" },
  capacity: { channel: "gossip", urgency: "periodic" },
  equipment: { channel: "gossip", urgency: "periodic" },
  httpPort: { channel: "gossip", urgency: "periodic" },
  httpsPort: { channel: "gossip", urgency: "periodic" },
  issuer: { channel: "gossip", urgency: "periodic" },
  settings: { channel: "gossip", urgency: "periodic" },

  // The daemon and its proxy.
  isUpgrading: { channel: "gossip", urgency: "immediate" },
  proxyPid: { channel: "gossip", urgency: "immediate" },
  oldProxies: { channel: "gossip", urgency: "periodic", isImmediate: hasProxyCountChanged },
  keys: { channel: "gossip", urgency: "immediate" },
  stalePeers: { channel: "gossip", urgency: "immediate" },
  eventsHead: { channel: "gossip", urgency: "progress" },

  // The host.
  usage: { channel: "both", urgency: "periodic", isImmediate: hasDiskAlertChanged },
  isEngineSilent: { channel: "gossip", urgency: "immediate" },
  cannotWrite: { channel: "gossip", urgency: "immediate" },
  isDialOutOnly: { channel: "gossip", urgency: "immediate" },
  lacksMemoryLimits: { channel: "gossip", urgency: "immediate" },
  lacksPodFilter: { channel: "gossip", urgency: "immediate" },
  sshPorts: { channel: "gossip", urgency: "immediate" },
  portAddresses: { channel: "gossip", urgency: "immediate" },
  vrrp: { channel: "gossip", urgency: "immediate" },

  // Tasks and their data.
  tasks: { channel: "gossip", urgency: "progress", isImmediate: hasSignificantTaskChange },
  images: { channel: "gossip", urgency: "immediate" },
  dataChecks: { channel: "gossip", urgency: "immediate" },
  volumes: { channel: "both", urgency: "immediate" },
  replication: { channel: "gossip", urgency: "periodic", isImmediate: havePoolFactsChanged },

  // Problems.
  warnings: { channel: "gossip", urgency: "immediate" },
  portProblems: { channel: "gossip", urgency: "immediate" },
  pending: { channel: "gossip", urgency: "immediate" },
  onsets: { channel: "gossip", urgency: "progress" },

  // The position in the Raft log.
  routesIndex: { channel: "ack", urgency: "on_fault" },
  awaited: { channel: "ack", urgency: "on_fault" },
  logIndex: { channel: "ack", urgency: "on_fault" },
  digest: { channel: "ack", urgency: "on_fault" },
  appliedIndex: { channel: "gossip", urgency: "on_fault", isImmediate: confirmsEnd },
  feeder: { channel: "gossip", urgency: "on_fault" },
} as const satisfies Readonly<Record<keyof NodeReport, FieldRule>>;

/** The fields whose rule has the given values. */
export type FieldWith<Rule extends Partial<FieldRule>> = {
  [Field in keyof NodeReport]-?: (typeof reportFields)[Field] extends Rule ? Field : never;
}[keyof NodeReport];

export const fieldNames = Object.keys(reportFields) as readonly (keyof NodeReport)[];

function hasProxyCountChanged(report: NodeReport, last: NodeReport): boolean {
  return report.oldProxies?.length !== last.oldProxies?.length;
}

export function hasDiskAlertChanged(
  report: Pick<NodeReport, "usage">,
  last: Pick<NodeReport, "usage">,
): boolean {
  return fullDiskPercent(report) !== fullDiskPercent(last);
}

/**
 * Whether a change affects placement or routing. Start progress does not, nor does the beginning of
 * a stop that all nodes know from the log. A task's disappearance always does.
 */
function hasSignificantTaskChange(
  { tasks }: NodeReport,
  { tasks: last }: NodeReport,
  state: ClusterState,
): boolean {
  if (tasks === last) return false;
  const phases = new Map(tasks.map(({ taskId, phase }) => [taskId, phase]));
  const isRelevant = ({ taskId }: TaskStatus) =>
    phases.get(taskId) !== "stopping" || state.tasks.get(taskId)?.desired !== "stopped";
  return (
    last.some(({ taskId }) => !phases.has(taskId)) ||
    !sameValue(selectStarted(tasks).filter(isRelevant), selectStarted(last).filter(isRelevant))
  );
}

/**
 * Includes starting tasks that have a network: a pod's first container gets no DNS answers until
 * its address is known.
 */
function selectStarted(tasks: readonly TaskStatus[]): readonly TaskStatus[] {
  return tasks.filter(
    ({ phase, network }) =>
      network !== undefined || (phase !== "preparing" && phase !== "starting"),
  );
}

function havePoolFactsChanged(report: NodeReport, last: NodeReport): boolean {
  if (report.replication === last.replication) return false;
  return !sameValue(selectPoolFacts(report), selectPoolFacts(last));
}

/** What placement and operators wait for. Sizes, lag and progress go with the periodic report. */
function selectPoolFacts({ replication }: NodeReport) {
  const pools = replication?.pools.map(({ group, newest, diverged, error, standbys = [] }) => ({
    group,
    diverged,
    hasSnapshot: newest !== undefined,
    isFailing: error !== undefined,
    copies: standbys.filter(({ lagMs }) => lagMs !== undefined).length,
  }));
  return { unsupported: replication?.unsupported, pools };
}

/**
 * Whether a local task was stopped that was not running. Its status stays the same, so only
 * `appliedIndex` tells the leader that it will not start.
 */
function confirmsEnd(report: NodeReport, last: NodeReport, state: ClusterState): boolean {
  return tasksOnNode(state, report.nodeId).some(
    ({ id, stoppedAtIndex = 0 }) =>
      stoppedAtIndex > last.appliedIndex &&
      report.tasks.every((status) => status.taskId !== id || isFinal(status)),
  );
}
