import {
  boolean,
  bytes,
  choice,
  integer,
  pairs,
  type SectionSchema,
  section,
  supported,
  text,
  texts,
} from "./key-schema.ts";

/** Key schema of the service keys that are passed through to the container engine. */

export const ipcModes = ["host", "private", "shareable", "none"] as const;
export const cgroupModes = ["host", "private"] as const;
const hostOnly = ["host"] as const;
const maxInt32 = 2 ** 31 - 1;
const weight = integer(10, 1_000);
const weights = {
  kind: "items",
  section: "blkio_weight",
  shape: "PATH:WEIGHT",
} as const;
const rates = {
  kind: "items",
  section: "blkio_rate",
  shape: "PATH:RATE",
} as const;

export const containerKeys: SectionSchema = {
  blkio_config: supported(
    section("blkio_config"),
    "{weight: 300}",
    "Weights and limits of block devices.",
  ),
  cgroup: supported(choice(cgroupModes), "host", "The cgroup namespace. Default: the engine's."),
  cgroup_parent: supported(text, "m-executor-abcd", "The parent cgroup."),
  cpu_period: supported(
    integer(1_000, 1_000_000),
    "100000",
    "The period of the CPU scheduler, in microseconds. Cannot be combined with `cpus`.",
  ),
  cpu_quota: supported(
    integer(1_000, maxInt32),
    "50000",
    "CPU time in each period, in microseconds. Cannot be combined with `cpus`.",
  ),
  cpu_rt_period: supported(
    integer(1, 1_000_000),
    "100000",
    "The period of the real-time scheduler, in microseconds.",
  ),
  cpu_rt_runtime: supported(
    integer(1, 1_000_000),
    "95000",
    "Real-time CPU time in each period, in microseconds.",
  ),
  cpu_shares: supported(
    integer(2, 262_144),
    "512",
    "The CPU weight relative to other containers. Default 1024.",
  ),
  cpuset: supported(text, '"0-1"', "The CPUs that may be used, such as `0-3` or `0,1`."),
  device_cgroup_rules: supported(texts, '["c 1:3 mr"]', "Device cgroup rules."),
  devices: supported(
    {
      kind: "items",
      section: "device",
      shape: "SOURCE[:TARGET[:PERMISSIONS]]",
      identity: "target",
    },
    '["/dev/null:/dev/xnull:r"]',
    "Host devices to add to the container.",
  ),
  dns: supported(texts, "9.9.9.9", "DNS servers for names outside the cluster, by address."),
  dns_opt: supported(texts, '["ndots:2"]', "Options of the resolver."),
  dns_search: supported(texts, "example.com", "DNS search domains."),
  domainname: supported(text, "example.com", "The container's domain name."),
  extra_hosts: supported(
    { kind: "hosts" },
    '["db.example.com=10.0.0.5"]',
    "Additional `/etc/hosts` entries; `host-gateway` resolves to the node's address on the engine's bridge.",
  ),
  group_add: supported(texts, '["44"]', "Supplementary groups of the user."),
  ipc: supported(
    choice(ipcModes, ["service:*", "container:*"]),
    "host",
    "The IPC namespace. `service:NAME` requires the same `network_mode`. Default: the engine's.",
  ),
  logging: supported(
    section("logging"),
    '{driver: local, options: {max-size: "10m"}}',
    "The engine's log driver. Default: the engine's; if that is `json-file` without a limit, three files of 10 MB are kept. `skein logs` works with every driver except `none`: the engine caches the logs of write-only drivers, unless `cache-disabled` is set.",
  ),
  mem_swappiness: supported(
    integer(0, 100),
    "0",
    "The container's swappiness, if the kernel supports setting it per container.",
  ),
  memswap_limit: supported(
    text,
    "512m",
    "The limit for memory plus swap; `-1` means unlimited swap. Needs a memory limit.",
  ),
  oom_kill_disable: supported(
    boolean,
    "true",
    "Disables the OOM killer for the container, on cgroup v1 only. Default false.",
  ),
  oom_score_adj: supported(
    integer(-1_000, 1_000),
    "500",
    "Adjusts how likely the OOM killer is to choose the container. Default 0.",
  ),
  pid: supported(
    choice(hostOnly, ["service:*", "container:*"]),
    "host",
    "The PID namespace: `host`, or `service:NAME` together with the same `network_mode`.",
  ),
  pids_limit: supported(
    integer(-1, 2 ** 22),
    "100",
    "The same as `deploy.resources.limits.pids`; -1 means no limit.",
  ),
  privileged: supported(boolean, "true", "Runs the container in privileged mode. Default false."),
  runtime: supported(
    text,
    "runc",
    "An alternative OCI runtime that is configured in the nodes' engines.",
  ),
  security_opt: supported(
    texts,
    '["no-new-privileges:true"]',
    "Security labels. The file of `seccomp=FILE` is read with the manifest.",
  ),
  shm_size: supported(bytes(), "64m", "The size of `/dev/shm`. Default: the engine's, 64M."),
  stdin_open: supported(boolean, "true", "Keeps standard input open. Default false."),
  storage_opt: supported(pairs, "{size: 1G}", "Options of the engine's storage driver."),
  sysctls: supported(pairs, "{net.core.somaxconn: 1024}", "Kernel parameters."),
  tty: supported(boolean, "true", "Allocates a TTY. Default false."),
  ulimits: supported(
    { kind: "named", section: "ulimit", shape: "NUMBER" },
    "{nproc: 65535, nofile: {soft: 1024, hard: 2048}}",
    "Resource limits of the container's processes.",
  ),
  umask: supported(
    text,
    '"0027"',
    "The permissions that new files do not get. It is octal if it starts with `0`. It also applies to `healthcheck`, hooks and `skein exec`, but not to the image's own health check or `docker exec`. Default: the engine's.",
  ),
  userns_mode: supported(choice(hostOnly), "host", "`host` disables user namespaces."),
  uts: supported(choice(hostOnly), "host", "`host` uses the node's host name."),
};

const limit = integer(-1, Number.MAX_SAFE_INTEGER);

export const ulimitKeys: SectionSchema = {
  soft: supported(limit, "1024", "The initial limit. Required."),
  hard: supported(limit, "4096", "The maximum to which a process may raise it. Required."),
};

export const deviceKeys: SectionSchema = {
  source: supported(text, "/dev/zero", "The device's path on the host. Required."),
  target: supported(text, "/dev/xzero", "Its path in the container. Default: `source`."),
  permissions: supported(text, "r", "Any of `r`, `w` and `m`. Default `rwm`."),
};

export const loggingKeys: SectionSchema = {
  driver: supported(text, "local", "The driver's name. Default: the engine's."),
  options: supported(pairs, '{max-size: "10m"}', "Options of the driver."),
};

export const blkioKeys: SectionSchema = {
  weight: supported(weight, "300", "The relative block I/O weight, 10 to 1000."),
  weight_device: supported(weights, "[{path: /dev/sda, weight: 400}]", "Weights per device."),
  device_read_bps: supported(
    rates,
    '[{path: /dev/sda, rate: "12mb"}]',
    "Limits bytes read per second.",
  ),
  device_write_bps: supported(
    rates,
    '[{path: /dev/sda, rate: "1mb"}]',
    "Limits bytes written per second.",
  ),
  device_read_iops: supported(rates, "[{path: /dev/sda, rate: 120}]", "Limits reads per second."),
  device_write_iops: supported(rates, "[{path: /dev/sda, rate: 30}]", "Limits writes per second."),
};

export const blkioWeightKeys: SectionSchema = {
  path: supported(text, "/dev/sdb", "The device. Required."),
  weight: supported(weight, "500", "10 to 1000. Required."),
};

export const blkioRateKeys: SectionSchema = {
  path: supported(text, "/dev/sdb", "The device. Required."),
  rate: supported(bytes(), "24mb", "The limit per second. Required."),
};
