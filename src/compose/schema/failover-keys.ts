import { boolean, choice, duration, type SectionRules, supported } from "./key-rule.ts";

export const reconnectPolicies = ["keep-newest", "keep-original"] as const;

export const xFailoverKeys: SectionRules = {
  after: supported(
    duration(),
    "1m",
    "How long a node must have been given up before its tasks start elsewhere. Default: 5s, counted from the first suspicion; 10s where only its daemon has ended. With `fence`: required, and at least 20s longer than a stop may take: `stop_grace_period`, twice with `pre_stop`; in a pod, plus the longest of its other containers.",
  ),
  reconnect: supported(
    choice(reconnectPolicies),
    "keep-original",
    "Which task stays when a node that was given up comes back. `keep-newest` (the default): the replacement. `keep-original`: the one that it still runs, if that is up to date and has served for the time of `monitor`.",
  ),
  fence: supported(
    boolean,
    "true",
    "Whether a node that cannot reach a majority of the voters stops its task before another may start it, so that there are never two. Needs `order: stop-first`, which is then the default. Default false.",
  ),
};
