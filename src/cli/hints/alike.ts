import { near, none, same } from "./habit.ts";

// What is to be said to the users of several tools.

export const untilNow = "Events are listed up to now.";
export const untilUp = "A job is waited for until it ends, and a service until it runs.";
export const byFile =
  "A service is what its Compose file says: change that, and submit it in its folder. One that `run` has made is removed and run anew.";
export const byHost =
  "Another cluster is named by --context, or by --host or SKEIN_HOST with its token in SKEIN_TOKEN.";
export const byContext = "A context is made at once, of hosts, a token and perhaps a namespace.";
export const byToken = "A machine joins with a token, which comes with the line to run there.";
export const noCordon = "A machine that gets no work also hands over what it has.";
export const wholeService = "Single tasks are not steered by hand, only all of a service.";

export const attaching = near(
  "attach SERVICE",
  "logs -f SERVICE",
  "Nobody attaches to the process of a service.",
);

/** Docker says these of containers, Compose of services. */
export const ofContainers = [
  near(
    "top [SERVICE...]",
    "top --once [SERVICE...]",
    "Single processes are not listed: what all of a task use is shown together.",
  ),
  same("stats [SERVICE...]", "top [SERVICE...]"),
  near(
    "port SERVICE [PORT]",
    "ps SERVICE",
    "A published port answers on every machine, unless it is in mode `host`, on one address, or has no number outside.",
  ),
  none(
    "kill -s|--signal=SIGNAL SERVICE",
    "No command sends a signal. Where the image has a shell or `kill`, `exec` can send one to process 1.",
  ),
  near("kill [SERVICE...]", "stop [SERVICE...]", "What is killed would be started again."),
  near("pause [SERVICE...]", "stop [SERVICE...]", "Services are stopped, not frozen."),
  near("unpause [SERVICE...]", "start [SERVICE...]", "Services are stopped, not frozen."),
  near("wait SERVICE", "rollout status SERVICE", untilUp),
  attaching,
];
