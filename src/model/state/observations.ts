// The observed state that gossip spreads: membership, and each node's report about itself.

import { elapsedMs, type NodeId, type ServiceKey, type TaskId } from "../../lib/index.ts";
import type { FailureFields } from "../reasons/failure.ts";
import type { NodeWarning, PendingReason } from "../reasons/schemas.ts";
import type { WarningFields } from "../reasons/warning.ts";
import type { NodeDevices } from "../spec/index.ts";
import type { VrrpReport } from "./automation/public-address.ts";
import type { SettingValues } from "./automation/setting-names.ts";
import type { StateDigest } from "./fsm/state-digest.ts";
import type { KeyReport } from "./keys/keyring.ts";
import type { OldProxyReport } from "./old-proxies.ts";
import type { ReplicationReport } from "./replication/replication-report.ts";
import type { TaskStatus } from "./task.ts";
import type { StorageProbe } from "./volumes/storage-record.ts";

/**
 * A node's report about itself. Only that node writes it, and `(epoch, version)` orders its
 * versions.
 *
 * `node/report/report-fields.ts` says when a change of each field is gossiped. The log position and
 * the CPU and memory usage may be old, except on the leader, which has them from acks.
 */
export type NodeReport = {
  readonly nodeId: NodeId;
  readonly skeinVersion: string;
  /** The daemon is about to restart, with either the new or the old version. */
  readonly isUpgrading?: boolean;
  /** When this changes, peers stop reusing their connections to the previous proxy. */
  readonly proxyPid?: number;
  readonly oldProxies?: readonly OldProxyReport[] | undefined;
  /** `docker`, `process`, `memory`, or a runtime of a newer daemon. */
  readonly runtime: string;
  readonly runtimeVersion: string;
  readonly platform: { readonly os: string; readonly arch: string };
  /** The kernel's version, such as `6.12.77`. */
  readonly kernel?: string | undefined;
  /** The node's total resources. */
  readonly capacity: { readonly cpuMillis: number; readonly memoryBytes: number };
  /** Devices and generic resources. Absent if the engine has none. */
  readonly equipment?: NodeDevices;
  /** Usage by all processes on the host. Absent until measured. */
  readonly usage?: HostUsage;
  readonly httpPort: number;
  /** Absent if the node does not serve HTTPS. */
  readonly httpsPort?: number | undefined;
  /** The certificate issuer, if the daemon was configured with one. */
  readonly issuer?: string | undefined;
  /** The daemon's own flags among the cluster's settings. */
  readonly settings?: SettingValues | undefined;
  /** State index whose routes this node's proxy has confirmed. */
  readonly routesIndex: number;
  /** Tasks of a rollout that this node has not seen serving, as of `routesIndex`. */
  readonly awaited?: readonly TaskId[];
  /** Gossiped as soon as it shows that a stopped task of this node has ended. */
  readonly appliedIndex: number;
  /** The highest cluster version that this node supports. Absent means 1. */
  readonly rules?: number;
  /** The last Raft log index that this node applied. */
  readonly logIndex?: number;
  /** The node accepts no inbound connections, and is reached over those that it opened. */
  readonly isDialOutOnly?: boolean;
  /** The node has no firewall that could enforce network policies. */
  readonly lacksPodFilter?: boolean;
  /** Its engine runs containers without their memory limits. */
  readonly lacksMemoryLimits?: boolean;
  /**
   * The container engine has been unresponsive for a long time, so the node cannot start or stop
   * tasks.
   */
  readonly isEngineSilent?: boolean;
  /** A file system that every task needs takes no writes. A warning names it. */
  readonly cannotWrite?: boolean;
  /** The replication source from which a non-voter gets the Raft log. */
  readonly feeder?: NodeId;
  /** The latest digest of this node's replicated state, if any. */
  readonly digest?: StateDigest;
  /** Images being prefetched for stop-first updates. The list is capped. */
  readonly images?: readonly ImagePrefetch[];
  /** The finished checks of databases whose update is pending. The list is capped. */
  readonly dataChecks?: readonly DataCheck[];
  /**
   * Results for `listStorageToProbe`, and for paths that another node has just found missing. Only
   * the leader learns of negative results, except for storage that was restored from a backup.
   */
  readonly volumes?: readonly StorageProbe[];
  readonly replication?: ReplicationReport;
  /** Set while the node runs keepalived for the floating address. */
  readonly vrrp?: VrrpReport;
  /** The nodes that have told this one that they stand back, because their disks are stale. */
  readonly stalePeers?: readonly NodeId[];
  /** Absent until the node learns of the first key rotation. */
  readonly keys?: KeyReport;
  readonly tasks: readonly TaskStatus[];
  /** Sequence number of this node's latest event. Subscribers use it to fetch what they missed. */
  readonly eventsHead?: number;
  /** Published ports that the proxy cannot open. The list is capped. */
  readonly portProblems?: readonly PortProblem[];
  /** The ports of the host's SSH server, except the default one. The list is capped. */
  readonly sshPorts?: readonly number[];
  /** The addresses on which services publish ports, and whether this node has each. */
  readonly portAddresses?: Readonly<Record<string, boolean>>;
  /** Problems on this node that need an operator. The list is capped. */
  readonly warnings?: readonly NodeWarning[];
  /** Leader only: why services have pending tasks. The list is capped. */
  readonly pending?: readonly PendingService[];
  /** When each problem began, so that all nodes show the same time. The list is capped. */
  readonly onsets?: readonly Onset[];
};

export type Onset = {
  /** One of `onsetKeys`. */
  readonly key: string;
  /** The reporting node's wall-clock time. */
  readonly sinceMs: number;
  /** For a task, its crash count before the problem began. */
  readonly endsBefore?: number;
};

export type ImagePrefetch = FailureFields & {
  readonly image: string;
  readonly isThere: boolean;
  /** The number of failed pulls. `message` holds the last error. */
  readonly failures: number;
  readonly message?: string;
};

/** Maximum number of prefetched images in a report. */
export const maxImagePrefetches = 100;

/** Whether a revision can start on the files of the database task that it would replace. */
export type DataCheck = {
  readonly taskId: TaskId;
  readonly revision: number;
  /** Why it cannot. An event has the remedy. */
  readonly refusal?: string;
};

export const maxDataChecks = 100;

/** Host-wide resource usage at about the time of the report. */
export type HostUsage = {
  readonly cpuMillis: number;
  readonly memoryBytes: number;
  /** The file system that holds the daemon's data. */
  readonly diskBytes: number;
  readonly diskCapacityBytes: number;
};

export type PendingService = {
  readonly service: ServiceKey;
  readonly reasons: readonly PendingReason[];
};

export type PortProblem = WarningFields & {
  readonly port: number;
  /** Absent means TCP. */
  readonly protocol?: "udp" | undefined;
  /** Set if the port is published on a single address. */
  readonly address?: string | undefined;
  readonly message: string;
};

/** Cap on `awaited`. A list of this length may be incomplete. */
export const maxAwaitedTasks = 100;

/** Caps on the lists and messages in a report. */
export const maxPendingServices = 50;
export const maxPendingReasons = 3;
export const maxReasonLength = 500;
export const maxPortProblems = 20;
export const maxSshPorts = 16;
export const maxWarnings = 20;

/**
 * SWIM membership status. `suspect` only stops traffic. `failed` makes the leader replace the
 * node's tasks.
 */
export type MemberStatus = "alive" | "suspect" | "failed" | "left";

export type Member = {
  readonly status: MemberStatus;
  /** When this node learned of the current status, by its own wall clock. */
  readonly sinceMs: number;
  /** For a failed member: its host responds, but its daemon is not running. */
  readonly isGone?: boolean | undefined;
};

/** One node's latest view of all nodes, including itself. */
export type Observations = {
  readonly members: ReadonlyMap<NodeId, Member>;
  readonly reports: ReadonlyMap<NodeId, NodeReport>;
};

export const noObservations: Observations = { members: new Map(), reports: new Map() };

const noStatuses: readonly TaskStatus[] = [];
const statusIndexes = new WeakMap<readonly TaskStatus[], ReadonlyMap<TaskId, TaskStatus>>();

/** The task statuses of a report. Reports that share their task list share the result. */
export function statusesById(report: NodeReport | undefined): ReadonlyMap<TaskId, TaskStatus> {
  const tasks = report?.tasks ?? noStatuses;
  let index = statusIndexes.get(tasks);
  if (index === undefined) {
    index = new Map(tasks.map((status) => [status.taskId, status]));
    statusIndexes.set(tasks, index);
  }
  return index;
}

/** The status of one task as its node last reported it. */
export function statusOf(
  observations: Observations,
  task: { readonly id: TaskId; readonly nodeId: NodeId },
): TaskStatus | undefined {
  return statusesById(observations.reports.get(task.nodeId)).get(task.id);
}

export function memberStatus(observations: Observations, node: NodeId): MemberStatus {
  return observations.members.get(node)?.status ?? "failed";
}

/**
 * Suspicion normally resolves within this time. It lasts longer only if the observer itself is
 * isolated.
 */
export const unknownAfterMs = 15_000;

/**
 * Whether a node's last report can be treated as current. It cannot while the node's engine is
 * unresponsive.
 */
export function hasCurrentReport(observations: Observations, id: NodeId, nowMs: number): boolean {
  if (observations.reports.get(id)?.isEngineSilent === true) return false;
  const member = observations.members.get(id);
  if (member?.status === "suspect") return elapsedMs(member.sinceMs, nowMs) <= unknownAfterMs;
  return member?.status === "alive";
}

type QuorumFacts = {
  readonly self: NodeId;
  readonly observations: Observations;
  readonly log: { readonly hasQuorum: boolean; readonly voters: readonly NodeId[] };
};

/** Whether the quorum is lost, as opposed to an election being in progress. */
export function isQuorumLost(facts: QuorumFacts): boolean {
  return !facts.log.hasQuorum && unreachableVoters(facts).length >= facts.log.voters.length / 2;
}

/** Includes suspect voters, because a node that is left alone never marks its peers as failed. */
export function unreachableVoters({ log, observations, self }: QuorumFacts): readonly NodeId[] {
  return log.voters.filter((id) => id !== self && memberStatus(observations, id) !== "alive");
}

/** Whether a member is known to be away: it has failed, or has left for a shutdown. */
export function isDownStatus(status: MemberStatus | undefined): boolean {
  return status === "failed" || status === "left";
}
