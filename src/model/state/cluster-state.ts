// The replicated cluster state (nodes, services, tasks and tokens) and its basic accessors. Field
// names are part of the snapshot format.

import { type NodeId, type ServiceKey, serviceKey, type TaskId } from "../../lib/index.ts";
import {
  defaultRollback,
  type RolloutSpec,
  type ServiceSpec,
  type TaskTemplate,
} from "../spec/index.ts";
import type { FormerRoute } from "../spec/network/ingress-spec.ts";
import type { Owners } from "./admission/resource.ts";
import type { AlertRecord, ExpiredJob } from "./alert-record.ts";
import type { Automations } from "./automation/automation.ts";
import type { ClusterBackup } from "./backups/cluster-backup.ts";
import type { ReplacedData } from "./backups/replaced-data.ts";
import type { Restore } from "./backups/restore-record.ts";
import { maxClusterVersion } from "./fsm/cluster-version.ts";
import type { HttpsState } from "./https.ts";
import type { JobRun } from "./job-run.ts";
import type { KeyHolder, Keyring } from "./keys/keyring.ts";
import type { Revocation } from "./legacy/revocation-schema.ts";
import type { Limits } from "./limits/limits.ts";
import type { AddressTable } from "./network/address-table.ts";
import type { PodEdits } from "./objects/pod-edits.ts";
import type { StoredObjects } from "./objects/stored-object.ts";
import type { Releases } from "./releases/release-record.ts";
import type { VolumeGroups } from "./replication/volume-group.ts";
import type { RestorePoint } from "./restore-points/records.ts";
import type { StoredValues } from "./secrets/stored-values.ts";
import type { Task } from "./task.ts";
import type { ReadPaths, StorageRecords, VolumeLock } from "./volumes/storage-record.ts";

type NodeShutdown = {
  /** Tasks and primaries move first. Then the rest stops, and the phase stays until the return. */
  readonly phase: "moving" | "stopping";
  /** When it began, on the node's wall clock. Identifies the shutdown. */
  readonly sinceMs: number;
};

/** A cluster member. Its liveness and capacity are observed state, and not stored here. */
export type ClusterNode = {
  readonly id: NodeId;
  /** Unique in the cluster; the host name by default. */
  readonly name: string;
  /** The `host:port` at which other nodes and clients reach its cluster port. */
  readonly address: string;
  /** The effective labels for placement: the daemon's own, overridden by `assignedLabels`. */
  readonly labels: Readonly<Record<string, string>>;
  /**
   * Labels set by command. They survive daemon restarts. Null removes one of the daemon's labels.
   */
  readonly assignedLabels?: Readonly<Record<string, string | null>>;
  readonly eligibility: "active" | "drain";
  /** Its drain stops pods even if their disruption budgets forbid that. */
  readonly ignoresBudgets?: true;
  /** It keeps its tasks, but gets no new ones except those of global services. */
  readonly isCordoned?: true;
  /** Its host is rebooting or powering off. Independent of an operator's drain and cordon. */
  readonly shutdown?: NodeShutdown;
  /** Its tasks may run this much beyond their leases. `id` is the log index of the request. */
  readonly leaseExtension?: { readonly id: number; readonly durationMs: number };
  /** The node hook's request whose token it joined with. Only such nodes are removed when idle. */
  readonly requestId?: string;
  readonly admittedAtMs: number;
};

/**
 * Whether the rollout of the newest revision proceeds normally, is paused, or is an automatic
 * rollback.
 */
export type RolloutState = "normal" | "paused" | "rolled_back";

/** One entry of a service's revision history. */
export type RevisionRecord = {
  readonly revision: number;
  /** Raft log index. */
  readonly index: number;
  /** The proposer's wall-clock time. Absent in older records. */
  readonly atMs?: number;
  readonly cause: "submitted" | "restart" | "rollback" | "failed";
  /** The revision that a rollback restored. */
  readonly source?: number;
  /** The commit from which the namespace's Git source deployed it. */
  readonly commit?: string;
  /** For an automatic rollback, the other service of its release that failed. */
  readonly failedService?: string;
  /** The job got this template back with its project. That undoes no work, so it does not run. */
  readonly skipsRun?: true;
  /** The `rollback_config` of the spec that a rollback has replaced, which governs that rollback. */
  readonly rollback?: RolloutSpec;
  /** The job only runs again, which is no update to the services that depend on it. */
  readonly isRerun?: true;
  /** The container ports that published ports and routes led to until then, where it changed them. */
  readonly replacedTargets?: Readonly<Record<string, number>>;
  /** The rollout failed, so the revision is never a default rollback target. */
  readonly hasFailed?: true;
  /** The revision was superseded before it had a task, so it is never a default rollback target. */
  readonly hasNotRun?: true;
};

/**
 * Why a rollout is paused: failures, a canary awaiting promotion, or a user's request (`asked`).
 */
export type PauseCause = "failed" | "canary" | "asked";

/**
 * The revisions that get traffic, for a service whose revisions must not mix. It is replicated, so
 * every node switches at the same log index.
 */
export type TrafficState = {
  /** Tasks equivalent to one of these revisions get traffic. The others are inactive. */
  readonly revisions: readonly number[];
  /** The revisions that got traffic before the last switch. */
  readonly before: readonly number[];
  /** The proposer's wall-clock time. */
  readonly sinceMs: number;
};

export type ListeningPorts = { readonly tcp: readonly number[]; readonly udp: readonly number[] };

/** The last autoscaling decision for a service. */
export type ScalingDecision = {
  readonly replicas: number;
  /** Raft log index. */
  readonly index: number;
  /** Human-readable explanation. */
  readonly reason: string;
  /**
   * The revision and ports that were serving at the last scale to zero, since no task remains to
   * report them.
   */
  readonly slept?: { readonly revision: number; readonly ports: ListeningPorts };
};

/** The last change in the progress of a sandboxed service's rollout. */
export type RolloutProgress = {
  readonly revision: number;
  /** `complete` is final for the revision. `stalled`: the progress deadline has passed. */
  readonly state: "progressing" | "stalled" | "complete";
  readonly atMs: number;
};

export type Service = {
  readonly spec: ServiceSpec;
  /** Increments when the template changes, but not on scaling. */
  readonly revision: number;
  /** Log index of the last change to this service. Used for optimistic concurrency. */
  readonly version: number;
  readonly createdAtMs: number;
  readonly updatedAtMs: number;
  readonly rollout: RolloutState;
  /** Set while paused. Older states lack it, which means `failed`. */
  readonly pauseCause?: PauseCause;
  /** Log index at which a user last resumed the rollout. Earlier failures are ignored. */
  readonly resumedAtIndex?: number;
  /** Restart counts to ignore, by task. Absent until the leader has planned after the resume. */
  readonly forgivenRestarts?: Readonly<Record<string, number>>;
  /** The newest revision whose canary was promoted, automatically or by a user. */
  readonly promotedRevision?: number;
  /** A rollout of pods is progressing unless this says otherwise for its revision. */
  readonly progress?: RolloutProgress;
  /** The last revision whose pods were all available, with no others left. */
  readonly completedRevision?: number;
  /** With `update.pods.isPaused`: the revision that new pods get. 0 if it was created paused. */
  readonly pausedAtRevision?: number;
  /** Marks a restart: tasks of earlier revisions are outdated even if their template is equal. */
  readonly restartedAtRevision?: number;
  /** Absent if all serving tasks get traffic. */
  readonly traffic?: TrafficState;
  /** Templates by revision, kept for existing tasks and for rollbacks. */
  readonly templates: ReadonlyMap<number, TaskTemplate>;
  /** The most recent revisions, oldest first. Absent in services that predate the history. */
  readonly revisions?: readonly RevisionRecord[];
  /**
   * Kept outside the spec, so that the spec matches the manifest. Absent before the first decision.
   */
  readonly scaling?: ScalingDecision;
  /**
   * The slots that have completed the current revision, and whose tasks are gone, as after the
   * removal of their node or a restore. Read it with `listCompletedSlots`.
   */
  readonly completedSlots?: readonly number[];
  /** Only at cluster version 10. The raise moves them to the spec. */
  readonly formerRoutes?: readonly FormerRoute[];
  /** A job's active and most recently finished runs, ordered by number. */
  readonly runs?: readonly JobRun[];
  /** The wall-clock time up to which the schedule's due times have been handled. */
  readonly dueAfterMs?: number;
};

/** A join token or an API token. Only the hash of its secret is stored. */
export type Token = {
  readonly id: string;
  /** `node` is for joining. The other roles are for API clients. */
  readonly role: "node" | "viewer" | "deploy" | "admin";
  /** Human-readable name of the holder. */
  readonly name?: string;
  /**
   * The namespaces that a `viewer` or `deploy` token is limited to. Absent means all. An entry may
   * be a prefix pattern, so test them with `isInScope`.
   */
  readonly namespaces?: readonly string[];
  /** SHA-256 of the secret, hex. */
  readonly secretHash: string;
  /**
   * Ed25519 public key in base64url, if the secret is the private key. The holder then need not
   * send the secret.
   */
  readonly publicKey?: string;
  readonly expiresAtMs: number;
  /** Remaining joins. Absent means unlimited. */
  readonly usesLeft?: number;
  /** The generation of the cluster key and CA that its text pins. Absent means 0. */
  readonly keyGeneration?: number;
  readonly createdAtMs: number;
  /** Set if it was given for an OpenID Connect ID token. */
  readonly exchange?: {
    /** A hash of the ID token's issuer and subject. */
    readonly subject: string;
    /** The token ends when one of these trust rules is changed or removed. */
    readonly rules: readonly { readonly name: string; readonly generation: number }[];
  };
};

/** The resource limits of a namespace. An absent field is unlimited. */
export type NamespaceQuota = {
  readonly cpuMillis?: number;
  readonly memoryBytes?: number;
  readonly tasks?: number;
  readonly services?: number;
};

/** The replicated state. It is identical on every node at the same log index. */
export type ClusterState = {
  /** Index of the last applied log entry. */
  readonly index: number;
  /** Random id assigned at bootstrap. Empty before the first entry. */
  readonly clusterId: string;
  /** The display name, if one was set. */
  readonly name?: string;
  readonly nodes: ReadonlyMap<NodeId, ClusterNode>;
  readonly services: ReadonlyMap<ServiceKey, Service>;
  readonly tasks: ReadonlyMap<TaskId, Task>;
  readonly tokens: ReadonlyMap<string, Token>;
  /** The most recently removed nodes. Their certificates are rejected. */
  readonly removedNodes: ReadonlySet<NodeId>;
  /** Maximum number of voters, if one was set. */
  readonly maxVoters?: number;
  /** Read through `storageOf`. */
  readonly storage?: StorageRecords;
  /** Read through `listReadCopies`. */
  readonly readPaths?: ReadPaths;
  /** Only the frozen rules use this, below cluster version 7. It is empty from then on. */
  readonly volumeHomes: ReadonlyMap<string, NodeId>;
  /** Absent if there are none. */
  readonly volumeLocks?: readonly VolumeLock[];
  /** The unfinished restores. Absent if there are none. */
  readonly restores?: readonly Restore[];
  /** What finished restores have kept, oldest first. Absent if there is none. */
  readonly replacedData?: readonly ReplacedData[];
  /** Oldest first. Absent if there are none. */
  readonly restorePoints?: readonly RestorePoint[];
  /** By id. Absent if there are none. */
  readonly volumeGroups?: VolumeGroups;
  /** Absent until an off-site backup of this state is configured or restored. */
  readonly clusterBackup?: ClusterBackup;
  /** Git sources, admission policies, receivers and hooks. Absent if there are none. */
  readonly automations?: Automations;
  /** The open alerts. Absent if there are none. */
  readonly alerts?: readonly AlertRecord[];
  /** Oldest first. Absent if there are none. */
  readonly expiredJobs?: readonly ExpiredJob[];
  /** Read through `limitsOf`. Absent until an admin changes one. */
  readonly limits?: Limits;
  /** Read through `releasesOf`. Absent if there are none. */
  readonly releases?: Releases;
  /** Quotas by namespace. */
  readonly quotas: ReadonlyMap<string, NamespaceQuota>;
  /** The cluster version: see `clusterVersionOf`. Absent means 1. */
  readonly rules?: number;
  /** Absent before the bootstrap. */
  readonly addresses?: AddressTable;
  /** Configs, secrets and registry credentials. Absent while there are none. */
  readonly values?: StoredValues;
  /** TLS state for ingress hosts. Absent until a host is served over TLS. */
  readonly https?: HttpsState;
  /** Read through `ownersOf`. */
  readonly owners?: Owners;
  /** Read through `isRestrictedNamespace`. Sorted, and absent until the first is recorded. */
  readonly restrictedNamespaces?: readonly string[];
  /** Only at cluster version 10, whose snapshots must keep them. */
  readonly revocations?: readonly Revocation[];
  /** Objects of the Kubernetes API. Absent until the first is stored. */
  readonly objects?: StoredObjects;
  /** Absent until the first pod of a workload is edited. */
  readonly podEdits?: PodEdits;
  /** Absent until the first key rotation. Until then, each node's credentials have the only root. */
  readonly keyring?: Keyring;
  /** Absent until the first is recorded. */
  readonly keyHolders?: readonly KeyHolder[];
};

export const defaultMaxVoters = 5;

/** The state to which the first entry of every log is applied. */
export const stateBeforeBootstrap: ClusterState = {
  index: 0,
  clusterId: "",
  nodes: new Map(),
  services: new Map(),
  tasks: new Map(),
  tokens: new Map(),
  removedNodes: new Set(),
  volumeHomes: new Map(),
  quotas: new Map(),
};

/** A state of this release's cluster version that holds nothing. */
export const emptyClusterState: ClusterState = {
  ...stateBeforeBootstrap,
  rules: maxClusterVersion,
  storage: new Map(),
  owners: new Map(),
};

/** Maximum size of `removedNodes`. The oldest entries are dropped first. */
export const maxRemovedNodes = 1_000;

export const maxTokens = 1_000;
/** How long an expired token is kept, so that its holder gets an "expired" error. */
export const expiredTokenRetentionMs = 7 * 86_400_000;
/** Sanity limit on the labels of a node. */
export const maxNodeLabels = 128;

/** Merges a node's assigned labels over its daemon's own. */
export function effectiveLabels(
  own: Readonly<Record<string, string>>,
  assigned: ClusterNode["assignedLabels"] = {},
): Readonly<Record<string, string>> {
  const labels: Record<string, string> = { ...own };
  for (const [name, value] of Object.entries(assigned)) {
    if (value === null) delete labels[name];
    else labels[name] = value;
  }
  return labels;
}

/**
 * Returns the settings for rolling out the newest revision: those for an update or for a rollback.
 */
export function activeRolloutSpec({ spec, rollout, revisions }: Service): RolloutSpec {
  const cause = revisions?.at(-1)?.cause ?? (rollout === "rolled_back" ? "failed" : "submitted");
  if (cause === "submitted" || cause === "restart") return spec.update;
  const rollback = revisions?.at(-1)?.rollback ?? spec.rollback ?? defaultRollback(spec.update);
  const { strategy } = spec.update;
  // A blue-green update also rolls back in one switch. A previous revision needs no canary.
  return strategy?.kind === "blue-green" ? { ...rollback, strategy } : rollback;
}

export function serviceKeyOf(spec: Pick<ServiceSpec, "namespace" | "name">): ServiceKey {
  return serviceKey(spec.namespace, spec.name);
}

/** The template that a task was created from. */
export function templateOf(state: ClusterState, task: Task): TaskTemplate | undefined {
  return state.services.get(task.service)?.templates.get(task.revision);
}

/** Compares by code unit, which is the same on every node, unlike `localeCompare`. */
export function compareText(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
