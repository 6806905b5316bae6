import { maxAutoscaled } from "../../model/spec/limits.ts";
import { duration, integer, type SectionRules, supported, text } from "./key-rule.ts";

const time = duration(1);

export const xAutoscaleKeys: SectionRules = {
  min: supported(
    integer(0, maxAutoscaled),
    "2",
    "The fewest replicas. Default 1. With 0 the service sleeps while nobody uses it.",
  ),
  max: supported(
    integer(1, maxAutoscaled),
    "8",
    "The most replicas. Required. A quota counts so many.",
  ),
  cpu: supported(
    text,
    "60%",
    "How busy a replica should be: a share of the CPUs that it reserves, else of its limit, else of one CPU.",
  ),
  concurrency: supported(
    integer(1, 1_000_000),
    "50",
    "How many requests, or connections that are not read as HTTP, a replica should have at a time.",
  ),
  window: supported(time, "30s", "Load is a mean over this time. Default 10s, at most 1h."),
  cooldown: supported(
    time,
    "5m",
    "Replicas go when they have not been needed for this time. Default 1m, at least `window`, at most 1h.",
  ),
  idle: supported(
    time,
    "30m",
    "With `min: 0`: the time without a request or an open connection after which it falls asleep. Default 5m.",
  ),
  hold: supported(
    time,
    "10s",
    "With `min: 0`: how long a request or a connection waits for a replica. Default 30s, at most 55s.",
  ),
};
