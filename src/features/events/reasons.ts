export type EventType = "Normal" | "Warning";

/**
 * Every event reason, with its type and description. `docs/reference/codes.md` is generated from
 * this table.
 *
 * `committed-*.ts` derive events from the state before and after a Raft entry, and `observed-*.ts`
 * from changes in what a node observes. Other events are emitted directly on the `EventRecorder`.
 */
export const eventReasons = {
  ReleaseStarted: normal(
    "A deploy, rollback, promotion, automatic update or new secret value changes a project.",
  ),
  ReleaseSucceeded: normal("All services of a release run their new versions."),
  ReleaseSuperseded: normal("Another change took over the services of an unfinished release."),
  ReleaseFailed: warning(
    "A service of a release failed, and nothing could go back. See `skein status`.",
  ),
  ReleaseRolledBack: warning(
    "A service of a release failed, and the release goes back. See `skein status`.",
  ),
  ServiceCreated: normal("A service was deployed for the first time."),
  ServiceUpdated: normal("A new revision of a service is rolling out."),
  ServiceChanged: normal("A service changed without a new revision, so nothing restarts."),
  ServiceScaled: normal("The desired replica count changed."),
  ServiceAsleep: normal(
    "A service was unused for its `idle` time, and is scaled to zero until the next request.",
  ),
  ServiceWoken: normal("A service was scaled up from zero."),
  LoadUnknown: warning(
    "Metrics of an autoscaled service are missing, so it is not scaled down. See `skein doctor`.",
  ),
  ServiceRestarted: normal("A user restarted a service."),
  ServiceStopped: normal(
    "A user stopped a service, or a release that went back stopped a new one.",
  ),
  ServiceStarted: normal("A stopped service was started."),
  ServiceRemoved: normal("A service was removed."),
  RolledOut: normal("All desired tasks are at the current revision."),
  RolloutPaused: warning(
    "A rollout was paused because new tasks failed.",
    "Fix the cause and deploy again, or run `skein rollback`.",
  ),
  RolloutStalled: warning(
    "A Deployment's rollout has passed its progress deadline. It continues to wait.",
    "Fix the cause and deploy again, or run `skein rollback`.",
  ),
  RolloutHalted: normal("A user paused a rollout."),
  RolloutResumed: normal("A paused rollout was resumed."),
  CanaryProven: normal("The canary was promoted, and the rollout continues."),
  CanaryWaits: normal("The canary has finished, and the rollout waits to be resumed."),
  TrafficMoved: normal("Traffic was switched to other revisions."),
  RolledBack: warning(
    "New tasks failed, and the previous revision was restored.",
    "Fix the cause and deploy again.",
  ),
  RolledBackWithRelease: normal("A service went back, because another one of its release failed."),
  RollbackRequested: normal("A user rolled back to an earlier revision."),
  Synced: normal("A Git source has applied changes."),
  SyncFailed: warning(
    "A Git source cannot read its repository or apply a commit. See `skein status`.",
  ),
  SourceSuspended: normal("A user suspended a Git source."),
  SourceResumed: normal("A suspended Git source was resumed."),
  SourceRemoved: normal("A Git source was removed, alone or with its namespace."),
  FilesKept: warning(
    "File sync left files in a volume unchanged, because the application also modified them or the daemon cannot remove them. Inspect them in a task of the service.",
  ),
  FieldIgnored: warning(
    "A Kubernetes object was stored with a setting that has no effect, or only a limited one. The message names the field.",
  ),
  PolicyWarned: warning(
    "A change violates an admission policy that only warns. See `skein policy check`.",
  ),
  PolicyRefused: warning("An admission policy refused a change. See `skein policy ls`."),
  CallsRefused: warning(
    "Networks or `x-network.allow` blocked connections to a service. The count includes DNS queries. A node reports each pair at most once a minute. To allow them, change those settings.",
  ),

  Placed: normal("A task was scheduled on a node. The message explains the choice."),
  Moved: normal("A task was created to replace one on another node."),
  Stopping: normal("A task was marked to be stopped."),
  Pending: warning(
    "A task cannot be scheduled. The message gives the reason for each node.",
    "Skein keeps retrying. To see what the task needs, run `skein why`.",
  ),
  BackingOff: warning(
    "A task failed, and is rescheduled after a delay.",
    "Skein keeps retrying. If this continues, find the cause with `skein ps` and `skein logs`.",
  ),

  Started: normal("The container of a task is running."),
  StartFailed: warning(
    "A container failed to start, and is retried.",
    "Skein retries. If this continues, fix the cause in the manifest or on the node.",
  ),
  Healthy: normal("A task passed its health check."),
  Unhealthy: warning(
    "A task failed its health check.",
    "Check `skein logs`, then fix the program or its health check.",
  ),
  OOMKilled: warning(
    "A process of a task was killed for lack of memory. The message gives the limit.",
  ),
  NetworkDegraded: warning(
    "A container or pod cannot bind its cluster address, and uses its address on the node instead.",
    "Run the daemon as root on the host, with service discovery and nft or iptables.",
  ),
  EngineWarned: warning(
    "The container engine has warned about a new container, usually of a setting that it has discarded.",
    "Remove the setting, or place the service on a node whose kernel supports it.",
  ),
  DependencyTimeout: warning(
    "After a reboot or the loss of a node, a task has started without a service in its `depends_on`.",
    "Repair that service. Then restart this one, if it does not connect by itself.",
  ),
  HookFailed: warning(
    "A `pre_stop` hook failed or timed out. The task is stopped anyway.",
    "Fix the `pre_stop` hook and deploy again.",
  ),
  Restarted: warning(
    "A container exited or was unhealthy, and is restarted on its node.",
    "If this recurs, find the cause with `skein logs`.",
  ),
  Completed: normal("A task ran to completion."),
  Failed: warning(
    "A task failed, and its node does not restart it.",
    "Find the cause with `skein logs`, fix it, and deploy again.",
  ),
  Stopped: normal("The container of a stopping task has exited."),

  VolumeCopied: normal("A volume was copied to another node and verified. Its tasks move there."),
  VolumeImported: normal("An archive was imported into a volume."),
  VolumeUnpooled: normal("A volume has left its pool, and is a plain volume again."),
  VolumeConverted: normal("A volume's data is now in a pool, where it has snapshots."),
  VolumeMoved: normal("A volume's primary moved to another node without loss."),
  VolumeFailedOver: warning(
    "A standby replaced a volume's failed primary. Writes after the named snapshot are missing. If the primary returns, it keeps them as a diverged snapshot.",
  ),
  VolumeRestored: normal("A volume was returned to an earlier state."),
  RestorePointDeleted: warning(
    "A restore point was deleted for lack of room, so its release can no longer be undone with its data.",
  ),
  ReplacedDataDeleted: warning(
    "Data that a restore had replaced was deleted before its time, so that restore can no longer be undone.",
  ),
  StandbyInSync: normal("A standby has caught up, and can take over."),
  StandbyOutOfSync: warning(
    "A standby lags by more than `max_loss`, so it is not promoted automatically. See `skein volume ls`.",
  ),
  VolumeWorkFailed: warning(
    "A volume operation failed. Its tasks restart on their original node, unless the volume is left `incomplete`. Fix the cause and repeat the operation.",
  ),
  VolumeBackedUp: normal("A volume was backed up to its repository."),
  VolumeBackupFailed: warning(
    "A backup of a volume failed. It is tried again, at the latest when it is next due.",
  ),
  BackupMaintenanceFailed: warning(
    "A backup repository failed its check, or could not be pruned. Backups continue.",
  ),
  VolumeExported: normal("A scheduled volume export finished."),
  VolumeExportFailed: warning(
    "A scheduled volume export failed. It is tried again, at the latest when it is next due.",
  ),
  VolumeLost: warning(
    "Recorded data has disappeared from its node, or that node was removed. Restore it, or start empty with `skein volume reset`.",
  ),
  VolumeNotReady: warning("A task has waited unusually long for the pool of its volume."),
  VolumeReclaimFailed: warning(
    "The NFS directory of a deleted claim cannot be removed. It is tried again until it is gone.",
  ),
  VolumeRemoved: normal("A user deleted a volume on a node."),
  VolumeUnexpected: warning("A volume in use was created outside Skein with options."),
  DirectoryMade: normal("The missing source directory of a bind mount was created."),

  RunStarted: normal("A job run started."),
  RunSucceeded: normal("A job run succeeded."),
  RunFailed: warning(
    "A job run failed.",
    "Find the cause with `skein logs`, then run the job again.",
  ),
  RunSkipped: warning(
    "A scheduled run was skipped because the previous one was still active, or because its time was missed under `missed_fires: skip`. To allow two runs at once, set `x-schedule.overlap`.",
  ),
  RunReplaced: warning("A run was stopped and replaced by a newer one. No action is needed."),
  ScheduleSuspended: normal("A job's schedule was suspended."),
  ScheduleResumed: normal("A job's schedule was resumed."),

  ClusterCreated: normal("The cluster was created with its first node."),
  ClusterNamed: normal("A user named the cluster."),
  NodeJoined: normal("A node joined the cluster."),
  NodeChanged: normal("A node rejoined with a different address or name."),
  NodeLabelled: normal("The labels of a node changed."),
  NodeDraining: normal("A node accepts no new tasks, and its tasks are moving to other nodes."),
  NodeDrained: normal("A draining node has no running tasks left."),
  NodeCordoned: normal("A node keeps its tasks, but accepts no new ones."),
  NodeUncordoned: normal("A node's cordon was lifted."),
  NodeResumed: normal("A drained node accepts tasks again."),
  NodeShuttingDown: normal("A node's host is about to reboot or power off."),
  NodeReturned: normal("A node is back from a shutdown, or the shutdown was cancelled."),
  NodeOverdue: warning("A node has not returned from a shutdown, and now counts as failed."),
  NodeRemoved: normal("A node was removed from the cluster."),
  NodeRequested: normal("Tasks wait for capacity, and the node hook is asked for a node."),
  NodeRequestFailed: warning("A requested host did not join in time, or took no waiting task."),
  NodeHookFailed: warning("A call of the node hook failed."),
  NodeIdle: normal("A node that the hook added is not needed, and is about to be drained."),
  NodeKept: normal("The removal of an idle node was cancelled."),
  NodeSuspect: warning(
    "A node is not responding. Requests go to other replicas, if there are any.",
  ),
  NodeFailed: warning(
    "A node was marked failed, and its tasks are rescheduled. If an upgrade is restarting its daemon, the message says so and the tasks stay.",
  ),
  NodeLeft: normal(
    "A node's daemon was stopped for a shutdown of its host, or on the primary of a volume.",
  ),
  NodeAlive: normal("A node is reachable again."),
  NodeIsolated: warning("A node cannot reach any other node. Check its network and firewall."),
  NodeConnected: normal("An isolated node can reach other nodes again."),
  DaemonStarted: normal("A node's daemon started."),
  UpgradeFailed: warning(
    "A new version failed verification on a node, which runs the previous one again. Check that daemon's log.",
  ),

  LeaderChanged: normal("A new leader was elected."),
  VotersChanged: normal("The set of voters changed."),
  VoterLimitChanged: normal("The maximum number of voters changed."),
  QuorumLost: warning("A node cannot reach a quorum, so changes are blocked. See `skein status`."),
  QuorumRegained: normal("A node can reach a quorum again."),
  TokenCreated: normal("A token was created."),
  TokenRevoked: normal("A token was revoked."),
  ValueSet: normal("A secret, config or registry credential has a new current version."),
  ValueRemoved: normal("A secret, config or registry credential was removed."),
  CertificateOrdered: normal("The issuer accepted a certificate order for a host name."),
  CertificateIssued: normal("A certificate was issued for a host name."),
  CertificateFailed: warning(
    "A certificate could not be obtained. The message gives the cause and remedy.",
  ),
  IntentQueued: warning(
    "A change was submitted without a quorum, and is queued on one node. See `skein queue ls`.",
  ),
  IntentAgreed: normal("A queued change was committed."),
  IntentRefused: warning(
    "A queued change was rejected because it no longer applied. See `skein queue ls`.",
  ),
  IntentCancelled: normal("A user cancelled a queued change."),
  EventsLost: warning("A node dropped events because it could not record them all."),
} as const satisfies Readonly<Record<string, ReasonInfo>>;

export type EventReason = keyof typeof eventReasons;

type ReasonInfo = {
  readonly type: EventType;
  readonly description: string;
  /** The next step, for warnings whose message does not include it. */
  readonly remedy?: string | undefined;
};

/** Accepts any string, since a newer daemon may send reasons that are not in the table. */
export function findEventRemedy(reason: string): string | undefined {
  return Object.hasOwn(eventReasons, reason)
    ? eventReasons[reason as EventReason].remedy
    : undefined;
}

/** Returns the description, followed by the remedy if there is one. */
export function describeEventReason({ description, remedy }: ReasonInfo): string {
  return remedy === undefined ? description : `${description} ${remedy}`;
}

function normal(description: string): ReasonInfo {
  return { type: "Normal", description };
}

function warning(description: string, remedy?: string): ReasonInfo {
  return { type: "Warning", description, remedy };
}
