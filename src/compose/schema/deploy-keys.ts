// Key schema of `deploy`, `x-schedule`, `x-job` and `x-placement`.

import { maxScheduleTimes } from "../../model/spec/limits.ts";
import { reservedDeviceKeys } from "./device-request-keys.ts";
import {
  boolean,
  bytes,
  choice,
  cpus,
  duration,
  integer,
  pairs,
  type SectionSchema,
  section,
  supported,
  text,
  texts,
} from "./key-schema.ts";

export const maxReplicas = 10_000;
/** Container engines reject a lower memory limit. */
export const minMemoryLimitBytes = 6 * 2 ** 20;

export const modes = ["replicated", "global", "replicated-job", "global-job"] as const;
export const overlapPolicies = ["forbid", "allow", "replace"] as const;
export const endpointModes = ["vip", "dnsrr"] as const;
export const updateOrders = ["start-first", "stop-first"] as const;
export const failureActions = ["pause", "continue", "rollback"] as const;
export const placementStrategies = ["spread", "pack"] as const;
export const restartConditions = ["none", "on-failure", "any"] as const;

export const deployKeys: SectionSchema = {
  mode: supported(
    choice(modes),
    "global",
    "`replicated` (the default) runs `replicas` tasks; `global` runs one on every node; `replicated-job` runs to completion `replicas` times, `global-job` once on every node. With `x-schedule` the default is `replicated-job`.",
  ),
  replicas: supported(integer(0, maxReplicas), "3", "The number of tasks. Default 1."),
  endpoint_mode: supported(
    choice(endpointModes),
    "dnsrr",
    "What the service's names resolve to. `vip` (the default): one stable address. `dnsrr`: the addresses of all tasks that serve, or the stable address while none does.",
  ),
  labels: supported(
    pairs,
    "{tier: front}",
    "Labels of the service, not of its containers; changing them restarts nothing.",
  ),
  update_config: supported(
    section("update_config"),
    "{order: stop-first}",
    "How a new revision rolls out.",
  ),
  restart_policy: supported(
    section("restart_policy"),
    "{condition: none}",
    "When to restart a container that has exited. Overrides `restart`.",
  ),
  resources: supported(
    section("resources"),
    "{limits: {memory: 256M}}",
    "A task's resource limits and reservations.",
  ),
  placement: supported(
    section("placement"),
    '{constraints: ["node.labels.disk == ssd"]}',
    "Which nodes may run a task.",
  ),
  rollback_config: supported(
    section("rollback_config"),
    "{parallelism: 0}",
    "How a rollback proceeds. Omitted keys default to those of `update_config`.",
  ),
};

export const updateKeys: SectionSchema = {
  parallelism: supported(
    integer(0, maxReplicas),
    "2",
    "How many tasks are replaced at a time; 0 means all at once. Default 1.",
  ),
  delay: supported(duration(), "10s", "The pause between two batches. Default 0s."),
  order: supported(
    choice(updateOrders),
    "stop-first",
    "Default `start-first`: the new task is healthy before the old one stops. A service with a writable named volume or host directory, a generic resource, `network_mode: host` or a fixed port in mode `host` defaults to `stop-first`, because two tasks cannot hold these at once. A task with an anonymous volume always stops first, unless the update is blue-green. Without this key, so does one that holds the only room for its successor.",
  ),
  monitor: supported(
    duration(),
    "20s",
    "How long a new task is monitored for failures. The rollout waits this long after the first batch, and monitors later batches as it continues. Default 5s.",
  ),
  failure_action: supported(
    choice(failureActions),
    "pause",
    "What happens when too many new tasks fail. Default `rollback`: restores the previous revision, and the command reports why. A database that has run a new image pauses instead, unless `rollback` is written. With `pause`, the remaining old tasks keep running. (Docker's default is `pause`.)",
  ),
  max_failure_ratio: supported(
    { kind: "number", minimum: 0, maximum: 1 },
    "0.5",
    "The fraction of new tasks that may fail. Default 0.",
  ),
};

export const restartPolicyKeys: SectionSchema = {
  condition: supported(
    {
      ...choice(restartConditions),
      aliases: { always: "any", "unless-stopped": "any", no: "none" },
    },
    "on-failure",
    "When to restart. Default `any`.",
  ),
  delay: supported(
    duration(),
    "5s",
    "The wait before a restart. Default 0s: the first restart is immediate, repeated ones back off.",
  ),
  max_attempts: supported(
    integer(0, 1_000_000),
    "3",
    "How often a task is restarted before it stays down, with an alert. The default and 0 mean unlimited: a task is then replaced after six consecutive runs that failed within 10s. For a job: the number of retries; default 3.",
  ),
  window: supported(
    duration(),
    "1m",
    "Resets the count for `max_attempts` after a container has run for this long. Default 0s: never.",
  ),
};

export const resourcesKeys: SectionSchema = {
  limits: supported(
    section("limits"),
    "{memory: 256M}",
    "The maximum resources that a task may use.",
  ),
  reservations: supported(
    section("reservations"),
    "{memory: 128M}",
    "The resources that a node must have free to run a task.",
  ),
};

export const limitsKeys: SectionSchema = {
  cpus: supported(
    cpus,
    '"0.5"',
    "CPU time, in CPUs; beyond it the container is throttled. A node grants at least 0.01, and at most its own CPU count. Default: no limit.",
  ),
  memory: supported(
    bytes(minMemoryLimitBytes),
    "256M",
    "Memory; beyond it the container is killed. If the host has swap, the container may also use the same amount of swap, unless `memswap_limit` is set. Default: no limit.",
  ),
  pids: supported(integer(1, 2 ** 22), "100", "The number of processes. Default: no limit."),
};

export const reservationsKeys: SectionSchema = {
  cpus: supported(cpus, '"0.25"', "CPUs reserved on the node. Default none."),
  memory: supported(bytes(), "128M", "Memory reserved on the node. Default none."),
  ...reservedDeviceKeys,
};

export const placementKeys: SectionSchema = {
  constraints: supported(
    texts,
    '["node.labels.disk == ssd"]',
    "All must match. `key == value` or `key != value`, where key is `node.id`, `node.hostname`, `node.platform.os`, `node.platform.arch` or `node.labels.NAME`. `engine.labels.NAME` is read as a node label. `node.role` matches every node, since nodes have no roles.",
  ),
  max_replicas_per_node: supported(
    integer(1, maxReplicas),
    "1",
    "The maximum number of this service's tasks on one node. Default: no limit.",
  ),
  preferences: supported(
    { kind: "items", section: "preference", shape: "spread=node.labels.NAME" },
    "[{spread: node.labels.zone}]",
    "Tasks are spread evenly over the values of a label, before they are spread over nodes. Nodes without the label count as one value. Earlier preferences take precedence.",
  ),
};

export const preferenceKeys: SectionSchema = {
  spread: supported(
    text,
    "node.labels.rack",
    "`node.id`, `node.hostname`, `node.platform.os`, `node.platform.arch` or `node.labels.NAME`. Required.",
  ),
};

export const xScheduleKeys: SectionSchema = {
  cron: supported(
    text,
    '"30 4 * * mon-fri"',
    "Minute, hour, day of the month, month and day of the week, with `*`, lists, ranges, steps and names; or `@hourly`, `@daily`, `@weekly`, `@monthly`, `@yearly`. Required.",
  ),
  timezone: supported(
    text,
    "Europe/Berlin",
    "The schedule's time zone. Default `UTC`. A time that a clock change skips is delayed by the same amount. A repeated time is due once, unless the job runs every hour.",
  ),
  overlap: supported(
    choice(overlapPolicies),
    "replace",
    "What happens if the previous run is still active: `forbid` (the default) skips the new run, `allow` starts it as well, `replace` stops the old one.",
  ),
  suspend: supported(boolean, "true", "Suspends the schedule. Default false."),
};

export const triggerKeys: SectionSchema = {
  manual: supported(
    boolean,
    "false",
    "`false` makes `skein job run` and `skein once` refuse the job.",
  ),
  schedule: supported(
    { kind: "items", section: "schedule", shape: "MINUTE HOUR DAY MONTH WEEKDAY" },
    '["0 3 * * *"]',
    `When the job runs. It can have up to ${maxScheduleTimes} times, and two runs never overlap.`,
  ),
  "x-suspend": supported(boolean, "true", "Suspends the schedule. Default false."),
};

export const scheduleKeys: SectionSchema = {
  cron: supported(text, '"0 1 * * 0"', "The times, as in `x-schedule`. Required."),
  timezone: supported(text, "Europe/Paris", "Their time zone. Default `UTC`."),
  concurrency: supported(
    choice(["forbid", "queue"]),
    "queue",
    "What happens if the previous run is still active: `forbid` (the default) skips the new run, and `queue` starts one when that has ended.",
  ),
  missed_fires: supported(
    choice(["one", "skip"]),
    "skip",
    "What happens to runs that could not start within a minute, as without a quorum: `one` (the default) makes up the last, and `skip` none.",
  ),
};

export const xJobKeys: SectionSchema = {
  deadline: supported(
    duration(1),
    "2h",
    "A run that has not ended this long after its start fails, and its tasks are stopped. Retries and waiting for a node count. Default: none.",
  ),
  parallelism: supported(
    integer(1, maxReplicas),
    "2",
    "How many tasks of a `replicated-job` run at a time. Default: all `deploy.replicas`.",
  ),
};

export const xPlacementKeys: SectionSchema = {
  strategy: supported(
    choice(placementStrategies),
    "pack",
    "`spread` (the default) prefers the node with the fewest tasks of the service, then the fewest tasks overall; `pack` uses as few nodes as possible.",
  ),
};
