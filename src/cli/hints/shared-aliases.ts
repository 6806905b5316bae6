import { near, none, same } from "./alias.ts";

// Notes and compatibility aliases that the tables of several tools share.

export const eventsUntilNote = "Events are listed up to now.";
export const rolloutWaitNote = "This waits until a job ends or a service runs.";
export const editFileNote =
  "A service is defined by its Compose file: edit it and deploy from its folder. For one created by `run`, remove it and run it again.";
export const hostNote =
  "Select another cluster with --context, or with --host or SKEIN_HOST and its token in SKEIN_TOKEN.";
export const contextNote =
  "A context is created in one step, from hosts, a token and an optional namespace.";
export const joinTokenNote =
  "A node joins with a token, which is printed with the command to run there.";
export const wholeServiceNote = "Tasks are not controlled individually, only as a whole service.";

export const attachAlias = near(
  "attach SERVICE",
  "logs -f SERVICE",
  "Attaching to a service's process is not supported.",
);

/** Commands that Docker applies to containers and Compose to services. */
export const containerAliases = [
  near(
    "top [SERVICE...]",
    "top --once [SERVICE...]",
    "Individual processes are not listed: usage is shown per task.",
  ),
  same("stats [SERVICE...]", "top [SERVICE...]"),
  near(
    "port SERVICE [PORT]",
    "ps SERVICE",
    "A published port is open on every node, unless it is in mode `host`, bound to one address, or has no published number.",
  ),
  none(
    "kill -s|--signal=SIGNAL SERVICE",
    "No command sends a signal. If the image has a shell or `kill`, `exec` can send one to process 1.",
  ),
  near("kill [SERVICE...]", "stop [SERVICE...]", "A killed container would be restarted."),
  near("pause [SERVICE...]", "stop [SERVICE...]", "Services are stopped, not frozen."),
  near("unpause [SERVICE...]", "start [SERVICE...]", "Services are stopped, not frozen."),
  near("wait SERVICE", "rollout status SERVICE", rolloutWaitNote),
  attachAlias,
];
