// Key schema of `x-failover`.

import { boolean, choice, duration, type SectionSchema, supported } from "./key-schema.ts";

export const reconnectPolicies = ["keep-newest", "keep-original"] as const;

export const xFailoverKeys: SectionSchema = {
  after: supported(
    duration(),
    "1m",
    "How long a node must be marked failed before its tasks start elsewhere. Default: 5s, counted from the first suspicion; 10s if only its daemon has stopped. With `fence`: required, and at least 20s longer than a stop may take: `stop_grace_period`, twice with `pre_stop`; in a pod, plus the longest of its other containers.",
  ),
  reconnect: supported(
    choice(reconnectPolicies),
    "keep-original",
    "Which task is kept when a failed node returns. `keep-newest` (the default): the replacement. `keep-original`: the task that the node still runs, if it is up to date and has served for the `monitor` period.",
  ),
  fence: supported(
    boolean,
    "true",
    "Makes a node that loses the quorum stop its task before another node may start it, so that two never run at once. Needs `order: stop-first`, which is then the default. By default, only a task that is the single writer of shared storage is fenced. `false` declines that, so that it may be replaced while it still runs.",
  ),
};
