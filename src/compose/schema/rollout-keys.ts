// Key schema of `x-update` and `deploy.rollback_config`.

import {
  boolean,
  choice,
  duration,
  integer,
  type SectionSchema,
  supported,
  text,
} from "./key-schema.ts";

/** A failed rollback cannot itself be rolled back. */
export const rollbackFailureActions = ["pause", "continue"] as const;

export const updateStrategies = ["rolling", "blue-green", "canary"] as const;

export const xUpdateKeys: SectionSchema = {
  strategy: supported(
    choice(updateStrategies),
    "canary",
    "`rolling` (the default): batch by batch. `blue-green`: all new tasks start beside the old ones; once all are healthy and every proxy knows them, traffic switches in one step. `canary`: some tasks first, the rest when those have stayed healthy. Required.",
  ),
  keep: supported(
    duration(),
    "10m",
    "For `blue-green`: how long the old tasks keep running, so that `skein rollback` can switch traffic back in one step. Default 5m.",
  ),
  canary: supported(
    text,
    '"25%"',
    "For `canary`: the number or percentage of tasks to update first. Default 1.",
  ),
  weight: supported(
    text,
    '"5%"',
    "For `canary`: their percentage of external requests. Default: their percentage of the tasks.",
  ),
  bake: supported(
    duration(),
    "10m",
    "For `canary`: how long they must stay healthy before the rollout continues. Default 1m.",
  ),
  pause: supported(
    boolean,
    "true",
    "For `canary`: whether the rollout then waits for `skein rollout resume`. Default false.",
  ),
};

/** Omitted keys default to those of `update_config`. */
export const rollbackKeys: SectionSchema = {
  parallelism: supported(
    integer(0, 10_000),
    "2",
    "How many tasks are rolled back at a time; 0 means all at once.",
  ),
  delay: supported(duration(), "10s", "The pause between two batches."),
  order: supported(
    choice(["start-first", "stop-first"]),
    "stop-first",
    "Whether a replacement starts before or after the old task stops.",
  ),
  monitor: supported(
    duration(),
    "20s",
    "How long a restored task is monitored for failures. The rollback waits this long after the first batch, and monitors later batches as it continues.",
  ),
  failure_action: supported(
    { ...choice(rollbackFailureActions), aliases: { rollback: "pause" } },
    "continue",
    "What happens when too many restored tasks fail. Default `pause`, or `continue` if `update_config` sets that.",
  ),
  max_failure_ratio: supported(
    { kind: "number", minimum: 0, maximum: 1 },
    "0.5",
    "The fraction of restored tasks that may fail.",
  ),
};
