// Key schema of `x-autoscale`.

import { maxAutoscaleReplicas } from "../../model/spec/limits.ts";
import { duration, integer, type SectionSchema, supported, text } from "./key-schema.ts";

const time = duration(1);

export const xAutoscaleKeys: SectionSchema = {
  min: supported(
    integer(0, maxAutoscaleReplicas),
    "2",
    "The minimum number of replicas. Default 1. With 0, an idle service scales to zero.",
  ),
  max: supported(
    integer(1, maxAutoscaleReplicas),
    "8",
    "The maximum number of replicas, which also counts towards the quota. Required.",
  ),
  cpu: supported(
    text,
    "60%",
    "Target CPU utilisation per replica, relative to its reservation, else its limit, else one CPU.",
  ),
  concurrency: supported(
    integer(1, 1_000_000),
    "50",
    "Target number of concurrent requests, or non-HTTP connections, per replica.",
  ),
  window: supported(time, "30s", "Load is averaged over this period. Default 10s, at most 1h."),
  cooldown: supported(
    time,
    "5m",
    "Replicas are removed after being unneeded for this long. Default 1m, at least `window`, at most 1h.",
  ),
  idle: supported(
    time,
    "30m",
    "With `min: 0`: scales to zero after this long without a request or an open connection. Default 5m.",
  ),
  hold: supported(
    time,
    "10s",
    "With `min: 0`: how long a request or a connection waits for a replica. Default 30s, at most 55s.",
  ),
};
