/** The reason codes and their meanings. `docs/reference/reasons.md` is generated from these tables. */

const unknown = "The sender gave no code that this version knows.";

export const failureCodes = {
  exited: "The container exited by itself.",
  oom_killed: "The kernel killed the container for lack of memory.",
  killed: "The container was killed or removed from outside Skein.",
  interrupted: "The container ended with its engine or host.",
  fenced: "The node stopped the container because it lost contact with the quorum.",
  paused: "The container was paused with the engine's own tools.",
  probe_failed: "The last health check failed. The container still runs.",
  unhealthy: "The container was stopped because its health check failed.",
  hook_running: "A `post_start` hook has not finished yet.",
  hook_failed: "A `post_start` or `pre_stop` hook failed.",
  not_listening: "The container does not listen on its declared ports yet.",
  awaiting_ports: "The container does not listen on the ports of the task it replaces yet.",
  image_unavailable: "The image cannot be pulled or copied from another node.",
  command_not_found: "The command or entrypoint is not an executable file.",
  port_in_use: "A host port is taken.",
  no_space: "The container cannot start because a disk is full.",
  start_failed: "The container cannot start for another reason.",
  unknown,
} as const;

export const pendingCodes = {
  unplaceable: "No node can take the task.",
  backing_off: "The slot failed recently and is retried after a delay.",
  preempting: "Tasks of a lower priority have to stop first.",
  awaiting_stop: "The task it replaces has to stop first.",
  fetching_image: "The node is fetching the image before it stops the old task.",
  image_unavailable: "The node cannot fetch the image, so the old task keeps running.",
  dependency: "A service in `depends_on` has not met its condition.",
  unknown,
} as const;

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
  fetching_image: "waiting_for_stop",
  image_unavailable: "waiting_for_dependency",
  dependency: "waiting_for_dependency",
} as const;
