/** The reason codes and their meanings. `docs/reference/codes.md` lists these tables. */

const unknown = "The sender gave no code that this version knows.";

export const failureCodes = {
  exited: "The container exited by itself.",
  oom_killed: "The kernel killed the container for lack of memory.",
  killed: "The container was killed or removed from outside Skein.",
  interrupted: "The container ended with its engine or host.",
  fenced: "The node stopped the container because it lost contact with the quorum.",
  awaiting_dependency:
    "After a reboot or the loss of a node, the task waits for a service in its `depends_on`.",
  paused: "The container was paused with the engine's own tools.",
  probe_failed: "The last health check failed. The container still runs.",
  unhealthy: "The container was stopped because its health check failed.",
  hook_running: "A `post_start` hook has not finished yet.",
  hook_failed: "A `post_start` or `pre_stop` hook failed.",
  not_listening: "The container does not listen on its declared ports yet.",
  awaiting_ports: "The container does not listen on the ports of the task it replaces yet.",
  image_unavailable: "The image cannot be pulled or copied from another node.",
  command_not_found: "The command or entrypoint is not an executable file.",
  config_unavailable:
    "A ConfigMap, Secret, key or ServiceAccount of the pod is missing or unusable.",
  runs_as_root: "The container must not run as root, but its user is root or not numeric.",
  deadline_exceeded: "The pod was stopped because it ran longer than its deadline.",
  port_in_use: "A host port is taken.",
  no_space: "The container cannot start because a disk is full.",
  data_unusable: "The new version of a database cannot use its files, and was not started.",
  start_failed: "The container cannot start for another reason.",
  unknown,
} as const;

export const pendingCodes = {
  unplaceable: "No node can take the task.",
  backing_off: "The slot failed recently and is retried after a delay.",
  preempting: "Tasks of a lower priority have to stop first.",
  awaiting_stop: "The task it replaces has to stop first.",
  locating_storage: "The nodes have yet to report whether they have its volumes and paths.",
  preparing_storage: "A `pre_start` step has yet to run on its copy of the storage.",
  awaiting_resume: "It writes to shared storage, and the rebuilt cluster is not resumed yet.",
  awaiting_claim: "A claim that it mounts is missing, unbound, being deleted or in exclusive use.",
  fetching_image: "The node is fetching the image before it stops the old task.",
  image_unavailable: "The node cannot fetch the image, so the old task keeps running.",
  checking_data: "The node checks a database's files before it stops the old task.",
  data_unusable: "The new version cannot use those files, so the old task keeps running.",
  saving_data: "The nodes take a restore point of the data before an image changes.",
  data_unsaved: "That restore point has failed, so the old task keeps running.",
  returning_data: "The release has failed, and its data goes back first if that loses nothing.",
  config_unavailable:
    "A ConfigMap, Secret, key or ServiceAccount is missing, so the old task keeps running.",
  revision_unready: "No task of the new revision became ready, so the old task keeps running.",
  disruption_budget: "A drain waits until a disruption budget lets it stop the pod.",
  awaiting_member: "Another member of its store has to serve again before this one stops.",
  member_down: "Another member of its store is down, so this one keeps running.",
  member_update_failed: "The same update failed on another member of its store.",
  dependency: "A service in `depends_on` has not met its condition.",
  unknown,
} as const;

export const warningCodes = {
  engine_away: "The container engine is not responding.",
  engine_network_broken: "The engine's bridge, masquerade rule or IP forwarding is gone.",
  image_lost: "No reachable node has a built image that a service uses.",
  blob_lost: "No reachable node has the content of a config or of synced files.",
  node_files_missing: "The Raft log or a socket was deleted while the daemon ran.",
  clock_wrong: "The node's clock differs from those of the others.",
  disk_full: "A file system has used at least 90% of its bytes or inodes.",
  disk_unwritable: "A file system is full, out of inodes, read-only, failing or stuck.",
  disk_slow: "Writes to the Raft log take too long.",
  link_broken: "The node cannot reach a node that others reach.",
  mtu_black_hole: "The network between the node and a peer silently drops large packets.",
  node_copied: "A copy of the node's data directory was started.",
  state_diverged: "The replicated state differs between two nodes.",
  entry_skipped: "The node cannot decode an entry of the Raft log, and has skipped it.",
  cluster_key_missing: "A voter does not have the cluster key.",
  node_certificate_expiring: "The node's certificates were not renewed in time.",
  proxy_down: "The proxy hangs or does not start.",
  proxy_old: "The proxy was not replaced by an upgrade.",
  port_taken: "Another process holds a port of the proxy.",
  port_closed: "The proxy cannot open a port for another reason.",
  port_blocked: "Another firewall on the host, such as ufw or firewalld, blocks a port.",
  discovery_degraded: "Service discovery works only in part on the node.",
  isolation_unenforced: "The node cannot enforce network isolation.",
  address_range_ignored: "`--address-range` differs from the cluster's range.",
  firewall_failed: "The firewall or its hook cannot be updated.",
  firewall_stale: "Firewall rules of a former data directory remain.",
  keepalived_missing: "The node lacks keepalived, so it cannot hold the floating address.",
  keepalived_failed: "The node cannot run keepalived for the floating address.",
  pod_api_refused: "The Kubernetes API keeps refusing the requests of a pod.",
  export_failed: "A scheduled export of a volume failed.",
  cluster_backup_failed:
    "The off-site backup of the cluster's state has failed, or is incomplete or overdue.",
  cluster_backup_off: "Volumes are backed up off-site, but the cluster's state is not.",
  backups_paused: "A restored cluster takes no off-site backups until an admin resumes them.",
  checker_missing: "The node lacks cosign or the scanner of an admission policy.",
  storage_unsupported: "The node lacks a program or directory that its pools or backups need.",
  certificate_failed: "A host name has no valid certificate, or its renewal fails.",
  issuer_differs: "Daemons are configured with different certificate issuers.",
  program_missing: "A voter lacks a hook or program that it would run as the leader.",
  settings_unusable: "The node cannot use the cluster's outbound CA file or proxy login.",
  changes_queued: "Changes wait on the node for a quorum or a decision.",
  queue_unreadable: "The file of queued changes could not be read.",
  unknown,
} as const;

/** Reasons that refine the `code` of an API error, where a client has to distinguish cases. */
export const errorCodes = {
  unknown_route: "The daemon has no such route. It may be older than the client.",
  unknown_field:
    "The daemon does not know a field of the request. It may be older than the client.",
  address_taken: "Another service has the published port, or the host name and path.",
  port_reserved: "The published port is a host's SSH port, or an admin has reserved it.",
  token_refused: "The token is missing, unknown, revoked, expired or of the wrong kind.",
  id_token_refused: "The OpenID Connect ID token is invalid, or no trust rule admits it.",
  rate_limited:
    "The token has too many requests or streams. Repeat the request after `Retry-After`.",
  namespace_full: "The change would exceed the namespace's limit on replicated state.",
  cluster_full: "The change would exceed the cluster's limit on replicated state.",
  no_backup: "The volume has no backup repository, or that has no matching backup.",
  restore_superseded: "Another command has taken over the restore, or has ended it.",
  policy_denied: "The change violates an admission policy.",
  policy_unavailable: "An admission policy could not check an image. A retry may succeed.",
  upgrade_pending: "The daemon waits to upgrade the state of a release before the previous one.",
  revision_current: "The service already runs the revision to roll back to.",
  rollback_unconfirmed:
    "The rollback would admit a user or a network again, or leave data behind. Repeat it with `isConfirmed` to confirm.",
  migration_running:
    "The deploy would stop a running migration. A retry succeeds once that has ended.",
  disruption_budget: "Evicting the pod would leave fewer ready pods than its budget requires.",
} as const;

export type ErrorReason = keyof typeof errorCodes;

export type ErrorDetails = {
  /** The service that was submitted, or the migration that is running. */
  readonly service?: string | undefined;
  /** The service that has the address. */
  readonly owner?: string | undefined;
  /** The cause alone, and the remedy. For a taken address, the remedy leaves the owner in place. */
  readonly summary?: string | undefined;
  readonly remedy?: string | undefined;
};

export type ErrorFields = { readonly reason?: ErrorReason; readonly details?: ErrorDetails };

/** The conditions of `depends_on`, as they continue "waits for db". */
export const conditionTexts = {
  started: "to run",
  healthy: "to be healthy",
  completed: "to complete",
} as const;

/** The coarser `cause` under which the API lists each pending reason. */
export const pendingCauses = {
  unplaceable: "unplaceable",
  backing_off: "backing_off",
  preempting: "waiting_for_stop",
  awaiting_stop: "waiting_for_stop",
  locating_storage: "waiting_for_stop",
  preparing_storage: "waiting_for_stop",
  fetching_image: "waiting_for_stop",
  image_unavailable: "waiting_for_dependency",
  checking_data: "waiting_for_stop",
  data_unusable: "waiting_for_dependency",
  saving_data: "waiting_for_dependency",
  data_unsaved: "waiting_for_dependency",
  returning_data: "waiting_for_dependency",
  awaiting_resume: "waiting_for_dependency",
  awaiting_claim: "waiting_for_dependency",
  config_unavailable: "waiting_for_dependency",
  revision_unready: "waiting_for_dependency",
  disruption_budget: "waiting_for_dependency",
  awaiting_member: "waiting_for_dependency",
  member_down: "waiting_for_dependency",
  member_update_failed: "waiting_for_dependency",
  dependency: "waiting_for_dependency",
} as const;
