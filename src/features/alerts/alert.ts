import { type ServiceKey, splitServiceKey } from "../../lib/index.ts";
import type { AlertRecord, AlertRecovery } from "../../model/state/alert-record.ts";
import type { ObjectName } from "../../model/state/objects/stored-object.ts";
import type { SuggestedAction } from "./actions.ts";

/** The reason codes of alerts, each with its description. */
export const alertReasons = {
  no_quorum: "Too few voters respond, or there is no leader: changes cannot be committed.",
  node_lost: "A node does not respond, or its daemon was stopped.",
  node_stale:
    "A node stands back, because its disk is a clone, a VM snapshot or a restored backup.",
  engine_silent: "A node's container engine does not respond.",
  disk_full: "A file system that a node needs has used at least 90% of its bytes or inodes.",
  disk_unwritable:
    "A file system that a node needs is full, out of inodes, read-only, failing or stuck.",
  port_closed: "A node cannot open a port that it should serve.",
  link_broken: "A node cannot reach a peer that other nodes can reach.",
  mtu_black_hole: "The network between two nodes silently drops large packets.",
  clock_wrong: "A node's clock differs from the others by 30 s or more.",
  proxy_down: "A node's proxy hangs or cannot start: none of its ports responds.",
  proxy_old:
    "A node's proxy did not hand over to the upgraded version, or the node has its maximum of old proxies.",
  node_copied: "A copy of a node's data directory is running, or ran in the last ten minutes.",
  entry_skipped: "A node skipped an entry of the Raft log in the last hour: it cannot decode it.",
  pod_api_refused: "The Kubernetes API keeps refusing the requests of a pod.",
  node_warning: "A node reports another warning about itself.",
  drain_blocked: "Tasks cannot leave a draining node.",
  address_unheld: "No node holds the floating address.",
  address_holder_unready:
    "The node that holds the floating address is not ready, or is unreachable.",
  address_conflict: "Several nodes hold the floating address.",
  address_hook_failed: "The hook that directs clients to the ready nodes fails.",
  address_suspended: "A restored public address stays unused until it is set again.",
  keepalived_missing: "A node lacks keepalived, so it cannot hold the floating address.",
  key_rotation_stuck: "A rotation of the cluster key has not ended after 15 minutes.",
  node_hook_failed: "The node hook fails, or its last host did not join or took no waiting task.",
  data_lost: "A service's data has disappeared, or its node was removed.",
  volume_split: "Replicas that name one volume have separate copies of it, on several nodes.",
  primary_down: "A volume's primary has failed, and no standby has taken over yet.",
  volume_degraded: "A volume has too few copies in sync. A first copy in progress does not count.",
  failover_unavailable: "A volume asks for automatic failover, but would need a manual one.",
  volume_operation_failed:
    "A volume cannot be converted, moved off a draining node or made writable.",
  pool_full: "A volume's pool is at least 90% full.",
  pool_error: "A node reports an error of a volume's pool.",
  data_diverged: "Writes that a failover or restore left out are kept until they are removed.",
  backup_failed: "The last backup of a volume has failed.",
  backup_overdue: "A volume's backup was due more than an hour ago.",
  backup_missing: "The cluster's backup leaves out data that nobody has excluded.",
  backup_unsafe:
    "The last backup of a database is from a release before 0.6, which read its files while they changed.",
  restore_unfinished: "The restore of a database has not finished.",
  dump_not_loaded: "A database was restored with a dump, which has yet to be loaded.",
  backup_shrank:
    "A volume's backups or dumps lost more than half of their size in the last three days.",
  backup_check_failed: "A volume's backup repository did not pass its last check.",
  backup_prune_failed: "A volume's expired backups could not be deleted.",
  cluster_backup_failed: "The backup of the cluster's state is overdue, incomplete or failing.",
  cluster_backup_off: "Volumes are backed up off-site, but the cluster's state is not.",
  backups_paused: "A restored cluster takes no backups until they are resumed.",
  notification_failed: "A receiver of notifications, or the heartbeat URL, has failed for 30 s.",
  no_place: "Tasks are pending because they fit on no node.",
  dependency: "A service waits for a dependency that is missing, stopped or failing.",
  image_unavailable: "An image cannot be fetched.",
  image_denied: "A deployed image fails the signature check or the scanner of a policy.",
  image_check_failed: "Deployed images cannot be checked: the scanner or cosign gives no verdict.",
  start_failed: "Containers cannot be started.",
  crash_loop: "Tasks exit repeatedly.",
  out_of_memory: "Tasks were killed for lack of memory in the last ten minutes.",
  unhealthy: "Tasks fail their health check.",
  not_listening:
    "Tasks do not listen on their ports after a minute, or after 10 s if they listen on others.",
  no_backend: "A route or a Kubernetes Service leads to nothing that would answer.",
  start_slow: "Tasks have not started after five minutes.",
  task_paused: "A container was paused directly in the container engine.",
  task_failed: "Tasks have failed, and their restart policy does not restart them.",
  update_failed: "An update, restart or rollback was paused because its new tasks fail.",
  update_stalled: "An update of pods has made no progress within its deadline.",
  update_waits: "An update was paused by a user, or is waiting after its canary.",
  update_rolled_back:
    "An update was rolled back, with the rest of its release, and nothing was deployed since.",
  update_check_failed: "The checks for the newer image of an automatic update keep failing.",
  policy_violation: "The settings of a deployed service violate an admission policy.",
  setting_ignored: "A Kubernetes object or a service has a setting that will not work.",
  class_undecided: "No admin has decided who may use an ingress, gateway or load balancer class.",
  job_failed: "The last run of a job has failed.",
  job_overdue: "A run of a scheduled job does not finish, or was due and has not started.",
  source_unreachable: "The branch or tag of a Git source cannot be read.",
  sync_failed: "A commit of a Git source cannot be rendered or applied.",
  sync_rolled_back: "A service was rolled back from what its Git source declares.",
  source_drifted: "Something that a Git source manages was changed or removed outside Git.",
  certificate: "A host name has no certificate, or its certificate is expiring without renewal.",
  settings_differ: "A daemon flag that should be the same on all nodes is not.",
  program_missing: "A voter lacks a hook or program that it would run as the leader.",
  issuer_differs: "Daemons are configured with different certificate issuers.",
  token_expiring:
    "An API token or kubeconfig that was valid for a week or more is about to expire.",
  change_refused: "A change that was queued on the queried node was later rejected.",
} as const;

export type AlertReason = keyof typeof alertReasons;

/** A failing service moves between these, as when its crash loop pauses its rollout. */
export const taskFailureReasons: ReadonlySet<string> = new Set<AlertReason>([
  "crash_loop",
  "out_of_memory",
  "unhealthy",
  "not_listening",
  "start_failed",
  "start_slow",
  "image_unavailable",
  "task_failed",
  "update_failed",
  "update_stalled",
]);

/** A problem that needs an operator, with its cause and remedy. */
export type ActiveAlert = {
  /** Stable for as long as the problem lasts. */
  readonly id: string;
  readonly severity: "broken" | "warning";
  readonly reason: AlertReason;
  /** `service/shop/web`, `node/n2`, `volume/shop_data` or `cluster`, as in events. */
  readonly object: string;
  readonly namespace: string | null;
  readonly tasks: number;
  /** Wall-clock time at which the problem began. */
  readonly sinceMs: number;
  readonly cause: string;
  readonly remedy: string;
  readonly actions: readonly SuggestedAction[];
  readonly recovery?: AlertRecovery;
  /** The id of its record, if `id` depends on the audience. */
  readonly recordId?: string;
};

/** What it takes to decide whether an alert has ended. */
export type OpenAlert = Pick<
  AlertRecord,
  "reason" | "object" | "severity" | "recovery" | "recordedAtMs"
>;

/** The object without its kind. */
export function objectNameOf({ object }: OpenAlert): string {
  return object.slice(object.indexOf("/") + 1);
}

/**
 * A problem detected in one evaluation. `AlertEvaluator` turns it into an alert after its delay.
 */
export type AlertCandidate = Omit<ActiveAlert, "sinceMs"> & {
  /** Undefined if the inputs do not record a start time. */
  readonly sinceMs: number | undefined;
  /** How long the problem must last before it raises an alert. */
  readonly delayMs?: number;
};

type Subject = Pick<AlertCandidate, "id" | "reason" | "object" | "namespace">;

export function serviceSubject(key: ServiceKey, reason: AlertReason, detail?: string): Subject {
  const { namespace } = splitServiceKey(key);
  return { ...subject(`service/${key}`, reason, detail), namespace };
}

/** For a Kubernetes object. A Service is `svc`, since `service` stands for a workload. */
export function objectSubject({ kind, namespace, name }: ObjectName, reason: AlertReason): Subject {
  const prefix = kind === "Service" ? "svc" : kind.toLowerCase();
  if (namespace === "") return subject(`${prefix}/${name}`, reason, undefined);
  return { ...subject(`${prefix}/${namespace}/${name}`, reason, undefined), namespace };
}

export function classSubject(name: string, namespace: string, reason: AlertReason): Subject {
  return { ...subject(`class/${namespace}/${name}`, reason, undefined), namespace };
}

export function nodeSubject(name: string, reason: AlertReason, detail?: string): Subject {
  return subject(`node/${name}`, reason, detail);
}

export function clusterSubject(reason: AlertReason, detail?: string): Subject {
  return subject("cluster", reason, detail);
}

/** The common fields of a warning about a volume. */
export function volumeWarning(
  { name, namespace }: { readonly name: string; readonly namespace: string | undefined },
  reason: AlertReason,
  detail?: string,
): Omit<AlertCandidate, "cause" | "remedy" | "actions"> {
  const about = subject(`volume/${name}`, reason, detail);
  return {
    ...about,
    namespace: namespace ?? null,
    severity: "warning",
    tasks: 0,
    sinceMs: undefined,
  };
}

function subject(object: string, reason: AlertReason, detail: string | undefined): Subject {
  const id = `${object}:${reason}${detail === undefined ? "" : `:${detail}`}`;
  return { id, reason, object, namespace: null };
}
