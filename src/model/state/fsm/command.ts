import type { NodeId, ServiceKey, TaskId } from "../../../lib/index.ts";
import type { ErrorFields } from "../../reasons/codes.ts";
import type { ServiceSpec } from "../../spec/index.ts";
import type { OwnerCommand } from "../admission/owner-commands.ts";
import type { RecordAlertsCommand } from "../alert-record.ts";
import type { AuditCommand } from "../audit-record.ts";
import type { AutomationCommand } from "../automation/automation.ts";
import type { ClusterBackupCommand } from "../backups/cluster-backup.ts";
import type { FinishedService } from "../backups/finished-service-schema.ts";
import type { DropReplacedData } from "../backups/replaced-data.ts";
import type { Restore, RestoreCommand } from "../backups/restore-record.ts";
import type {
  ClusterNode,
  ListeningPorts,
  NamespaceQuota,
  PauseCause,
  RolloutProgress,
  RolloutState,
  Token,
} from "../cluster-state.ts";
import type { HttpsCommand } from "../https.ts";
import type { RunChange, TaskResult } from "../job-run.ts";
import type { KeyCommand } from "../keys/key-commands.ts";
import type { LimitChanges } from "../limits/limits.ts";
import type { ObjectCommand } from "../objects/object-commands.ts";
import type { ReleaseOrigin, ReleaseProgress } from "../releases/release-commands.ts";
import type { GroupCommand } from "../replication/group-commands.ts";
import type { RestorePointCommand } from "../restore-points/records.ts";
import type { SchedulingCommand } from "../scheduling/scheduling-commands.ts";
import type {
  StoredValueName,
  ValueBody,
  VersionFingerprint,
  VersionReference,
} from "../secrets/stored-values.ts";
import type { Task, TaskStop } from "../task.ts";
import type { StorageCommand } from "../volumes/storage-commands.ts";
import type { VolumeLock } from "../volumes/storage-record.ts";

/**
 * The commands that change the replicated state. Each carries everything that `apply` must not look
 * up: ids, the proposer's clock, and the versions it was based on. Kinds and field names are part
 * of the log format.
 */
export type Command =
  | {
      readonly kind: "bootstrap";
      readonly clusterId: string;
      readonly node: ClusterNode;
      readonly maxVoters?: number;
      /** The initial cluster version. Absent means 1. */
      readonly rules?: number;
      /** The range for service addresses. Defaults to `defaultAddressRange`. */
      readonly addressRange?: string;
    }
  /** Raises the cluster version to `rules`, once all members support it. */
  | {
      readonly kind: "raise_rules";
      readonly rules: number;
      /** Only the frozen rules read it, if the raise gives a cluster of 0.1 service addresses. */
      readonly addressRange?: string;
    }
  | { readonly kind: "set_max_voters"; readonly maxVoters: number }
  | { readonly kind: "set_limits"; readonly limits: LimitChanges }
  | { readonly kind: "name_cluster"; readonly name: string }
  /** Adds a node, or updates one that rejoined with another address, name or labels. */
  | {
      readonly kind: "admit_node";
      readonly node: ClusterNode;
      /** The join token, which loses one use. Absent for an existing member. */
      readonly tokenId?: string;
      readonly nowMs: number;
    }
  | {
      readonly kind: "set_eligibility";
      readonly nodeId: NodeId;
      readonly eligibility: "active" | "drain";
      /** Only for a drain. */
      readonly ignoresBudgets?: true;
      /** Begins or ends the node hook's drain of an idle node. */
      readonly byHook?: { readonly nowMs: number };
    }
  | {
      readonly kind: "remove_node";
      readonly nodeId: NodeId;
      /** Rejects the command if the node has tasks to run. By default they are removed with it. */
      readonly onlyIfUnused?: boolean;
      /** Queues `node-idle` for the node hook, which must have drained the node. */
      readonly releasesHost?: true;
    }
  /** Changes a node's assigned labels. Null removes a label. */
  | {
      readonly kind: "label_node";
      readonly nodeId: NodeId;
      readonly labels: Readonly<Record<string, string | null>>;
    }
  /** Removes these nodes after a permanent loss of quorum. */
  | { readonly kind: "recover"; readonly lost: readonly NodeId[] }
  | RestoreCommand
  | DropReplacedData
  | RestorePointCommand
  | { readonly kind: "lock_volumes"; readonly lock: VolumeLock }
  /** Releases a lock. With `home`, the data on the locked nodes is now located on that node. */
  | {
      readonly kind: "unlock_volumes";
      readonly id: string;
      readonly home?: NodeId;
      /** A node that is down. If it is removed before it returns, `home` takes over its data. */
      readonly standsInFor?: NodeId;
    }
  /** Records that a volume was deleted from a node, so it no longer pins tasks there. */
  | { readonly kind: "forget_volume"; readonly volume: string; readonly nodeId: NodeId }
  | { readonly kind: "put_token"; readonly token: Token }
  | { readonly kind: "revoke_token"; readonly tokenId: string }
  /** Creates or updates the services of one manifest atomically. Other services are unchanged. */
  | {
      readonly kind: "put_services";
      readonly specs: readonly ServiceSpec[];
      /** Rejects the command if any of the services already exists. */
      readonly onlyNew?: boolean;
      /** Removed in the same entry, so that a renamed service never exists beside its predecessor. */
      readonly remove?: readonly ServiceKey[];
      /** The submitted services that get new containers even if their templates are unchanged. */
      readonly restart?: readonly ServiceKey[];
      /** The finished jobs and services that run again. See `listReruns`. */
      readonly rerun?: readonly ServiceKey[];
      /** The services that a restore creates as finished, and the finished jobs that they await. */
      readonly finished?: readonly FinishedService[];
      /** Staged versions that become current, or the earlier ones that a rollback restores. */
      readonly values?: readonly VersionReference[];
      readonly release?: ReleaseOrigin;
      /** Ends first, so that its services start with these specs or not at all. */
      readonly endsRestore?: Restore;
      readonly nowMs: number;
      readonly expected?: ExpectedVersions;
    }
  | {
      readonly kind: "scale_service";
      readonly service: ServiceKey;
      readonly replicas: number;
      readonly nowMs: number;
      readonly expected?: ExpectedVersions;
    }
  /** An autoscaling decision. */
  | {
      readonly kind: "autoscale_service";
      readonly service: ServiceKey;
      /** Must equal the service's `scalingVersion`, or the command is stale. */
      readonly basedOn: number;
      readonly replicas: number;
      readonly reason: string;
      /** The listening ports of a service that scales to zero. */
      readonly ports?: ListeningPorts;
    }
  | {
      readonly kind: "remove_services";
      readonly services: readonly ServiceKey[];
      readonly expected?: ExpectedVersions;
    }
  /** Removes a namespace's quota and all services that it has when the command is applied. */
  | {
      readonly kind: "remove_namespace";
      readonly namespace: string;
      readonly expected?: ExpectedVersions;
    }
  /** Sets a namespace's quota. An empty quota removes it. */
  | { readonly kind: "set_quota"; readonly namespace: string; readonly quota: NamespaceQuota }
  /**
   * Makes a version of a config, secret or registry credential current, and updates the services
   * that use it.
   */
  | {
      readonly kind: "put_value";
      readonly value: StoredValueName;
      readonly version: number;
      /** Absent if the version is already stored. */
      readonly body?: ValueBody;
      /** For this version, and for earlier ones that have none. */
      readonly fingerprints?: readonly VersionFingerprint[];
      readonly isTemplate?: true;
      /** Absent leaves the labels unchanged. */
      readonly labels?: Readonly<Record<string, string>>;
      /** Stores the version without making it current, until a service refers to it. */
      readonly isStaged?: true;
      /**
       * Removes the value with its last user. Holds only while every `put_value` for it has set
       * this.
       */
      readonly goesWithUsers?: true;
      readonly nowMs: number;
    }
  | { readonly kind: "remove_value"; readonly value: StoredValueName }
  | HttpsCommand
  | AuditCommand
  | OwnerCommand
  | ObjectCommand
  | SchedulingCommand
  | StorageCommand
  | AutomationCommand
  | RecordAlertsCommand
  | ClusterBackupCommand
  | GroupCommand
  | KeyCommand
  /** A node reports that its task wrote to a synced volume, which pins the volume to that node. */
  | { readonly kind: "bind_volume"; readonly taskId: TaskId; readonly volume: string }
  /** The scheduler's plan. It is rejected as stale if a service in `basedOn` has changed. */
  | {
      readonly kind: "update_tasks";
      /** The `version` of each service that the plan is based on. */
      readonly basedOn: Readonly<Record<string, number>>;
      readonly create: readonly Task[];
      readonly stop: readonly (TaskStop & { readonly id: TaskId })[];
      /** Finished or orphaned tasks to delete from the state. */
      readonly forget: readonly TaskId[];
      readonly rollouts: readonly RolloutChange[];
      /** Switches all traffic of a service to one revision. */
      readonly traffic?: readonly TrafficSwitch[];
      /** Job runs that start or end. */
      readonly runs?: readonly { readonly service: ServiceKey; readonly change: RunChange }[];
      /** Finished jobs with `removedAtEnd`. */
      readonly remove?: readonly ServiceKey[];
      /** The results of finished tasks. */
      readonly results?: readonly { readonly id: TaskId; readonly result: TaskResult }[];
      readonly releases?: ReleaseProgress;
    }
  /** Rolls back to the given revision, by default the previous one. */
  | {
      readonly kind: "roll_back_service";
      readonly service: ServiceKey;
      readonly revision?: number;
      /** Also sets the label that lets a database's image start on any data. */
      readonly force?: true;
      readonly nowMs: number;
      readonly expected?: ExpectedVersions;
    }
  /** Restarts a service's tasks, or stops them until the service is started or deployed again. */
  | {
      readonly kind: "steer_service";
      readonly service: ServiceKey;
      readonly action: "restart" | "stop" | "start";
      readonly nowMs: number;
      readonly expected?: ExpectedVersions;
    }
  /** Pauses or resumes a rollout at a user's request. */
  | {
      readonly kind: "steer_rollout";
      readonly service: ServiceKey;
      readonly action: "pause" | "resume";
      readonly nowMs: number;
      readonly expected?: ExpectedVersions;
    }
  | { readonly kind: "trigger_job"; readonly service: ServiceKey; readonly nowMs: number }
  | {
      readonly kind: "suspend_schedule";
      readonly service: ServiceKey;
      readonly isSuspended: boolean;
      readonly nowMs: number;
    };

export type TrafficSwitch = {
  readonly service: ServiceKey;
  readonly revision: number;
  /** The proposer's wall-clock time. */
  readonly atMs: number;
};

/** The scheduler's decision about a rollout. */
export type RolloutChange = {
  readonly service: ServiceKey;
  readonly state: RolloutState;
  /** The revision whose canary is promoted. */
  readonly promoted?: number;
  /** Records only this, for a sandboxed service. */
  readonly progress?: RolloutProgress["state"];
  /** The cause of a pause. Defaults to `failed`. */
  readonly cause?: PauseCause;
  /** After a resume, the restart counts to ignore, by task. */
  readonly forgivenRestarts?: Readonly<Record<string, number>>;
  /** The proposer's wall-clock time. Absent in older entries. */
  readonly atMs?: number;
};
/**
 * Optimistic concurrency control: the acceptable `version`s of each service, with 0 for a missing
 * service. A command is rejected as a conflict if a service has another version and is not already
 * as requested. Without it, a command applies unconditionally.
 */
export type ExpectedVersions = Readonly<Record<string, readonly number[]>>;

/** The outcome of a command. A rejected command changed nothing. */
export type Outcome =
  | {
      readonly kind: "accepted";
      readonly index: number;
      /** From the deploy review and admission policies. `submit` adds them, not `apply`. */
      readonly warnings?: readonly string[];
      /** From the deploy review: what protected volumes are promised. */
      readonly protection?: readonly string[];
      /** From the deploy review: which services stop before their successors start. */
      readonly stopsFirst?: string;
    }
  | ({
      readonly kind: "rejected";
      readonly code: RejectionCode;
      readonly message: string;
    } & ErrorFields);

export type RejectionCode =
  | "not_found"
  | "conflict"
  | "stale"
  | "token_invalid"
  | "forbidden"
  | "name_taken"
  | "port_taken"
  | "quota_exceeded"
  | "invalid";
