// Key schema of the lifecycle hooks: `pre_start`, `x-pre_deploy`, `post_start` and `pre_stop`.

import {
  boolean,
  command,
  duration,
  neverIgnored,
  pairs,
  type SectionSchema,
  section,
  supported,
  text,
  type ValueType,
} from "./key-schema.ts";

const hooks: ValueType = { kind: "items", section: "hook", shape: "{command: …}" };

export const serviceHookKeys: SectionSchema = {
  pre_start: supported(
    { kind: "items", section: "pre_start", shape: "{command: …}" },
    "[{command: ./migrate.sh}]",
    "Steps that [run once, in order](../how-to/run-jobs.md#migrate-before-each-update), before a deploy starts new containers of the service. Each is a job with the service's variables, mounts, secrets and networks. If the replicas have separate copies of a volume, it [runs for each](../how-to/run-jobs.md#storage-on-several-nodes).",
  ),
  "x-pre_deploy": supported(
    section("x-pre_deploy"),
    "{command: ./migrate.sh}",
    "uncloud's syntax for one such step. It also keeps the service's `entrypoint`, privileges and devices, and gets `UNCLOUD_HOOK_PRE_DEPLOY=true`.",
  ),
  post_start: supported(
    hooks,
    "[{command: ./warm-up.sh}]",
    "Commands that run in the container after each start, in order. It gets no traffic until they finish. A command that fails, or takes more than ten minutes, fails the container.",
  ),
  pre_stop: supported(
    hooks,
    "[{command: ./flush.sh}]",
    "Commands that run in the container before it gets `stop_signal`. They share a separate `stop_grace_period`. A failure is recorded as an event, and the stop continues.",
  ),
};

export const hookKeys: SectionSchema = {
  command: supported(command, "./flush.sh --all", "The command to run, without a shell. Required."),
  user: supported(text, "root", "The user to run it as. Default: the container's user."),
  privileged: supported(boolean, "true", "Runs it with all capabilities. Default false."),
  working_dir: supported(text, "/srv", "The working directory. Default: the container's."),
  environment: supported(
    pairs,
    "{MODE: quick}",
    "Environment variables in addition to the container's.",
  ),
};

const stepEnvironment = supported(
  pairs,
  "{MODE: quick}",
  "Environment variables that extend or override the service's.",
);

/** The other keys of a container, which Compose also allows in a step. */
const containerKeys = `
annotations blkio_config cap_add cap_drop cgroup cgroup_parent configs cpu_count cpu_percent
cpu_shares cpu_quota cpu_period cpu_rt_period cpu_rt_runtime cpus cpuset credential_spec
device_cgroup_rules devices dns dns_opt dns_search domainname entrypoint env_file label_file
extra_hosts gpus group_add hostname init ipc isolation labels logging mac_address mem_limit
mem_reservation mem_swappiness memswap_limit network_mode models networks oom_kill_disable
oom_score_adj pid pids_limit platform pull_policy pull_refresh_after read_only runtime
security_opt shm_size secrets sysctls stop_grace_period stop_signal storage_opt tmpfs ulimits
umask use_api_socket uts userns_mode volumes volumes_from`
  .trim()
  .split(/\s/);
const ownSetting = neverIgnored(
  "A setting of the step's own container. Make the step a service of its own, and wait for it with `condition: service_completed_successfully`.",
);

export const preStartKeys: SectionSchema = {
  command: supported(
    command,
    "./migrate.sh --all",
    "Replaces the image's command. The service's `command` and `entrypoint` do not apply.",
  ),
  image: supported(text, "example/tools:1", "The image to run. Default: the service's."),
  user: supported(
    text,
    "root",
    "The user to run it as. Default: the service's, or with `image` that image's.",
  ),
  privileged: supported(boolean, "true", "Runs it as a privileged container. Default false."),
  working_dir: supported(text, "/srv", "The working directory. Default: the service's."),
  environment: stepEnvironment,
  per_replica: neverIgnored(
    "Runs the step for each replica. Use an init container: a service with the same `x-pod`, whose completion this one waits for.",
    { defaults: [false] },
  ),
  ...Object.fromEntries(containerKeys.map((key) => [key, ownSetting])),
};

export const preDeployKeys: SectionSchema = {
  command: supported(command, "./migrate.sh --all", "Replaces the service's command. Required."),
  user: supported(text, "root", "The user to run it as. Default: the service's."),
  privileged: supported(
    boolean,
    "true",
    "Runs it as a privileged container. Default: as the service.",
  ),
  environment: stepEnvironment,
  timeout: supported(
    duration(1),
    "30m",
    "How long it may run before it is stopped and fails. Default 5m.",
  ),
};
