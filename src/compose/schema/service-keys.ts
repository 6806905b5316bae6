// Key schema of a service, and of its ports, mounts, health checks and dependencies.

import { maxPriority } from "../../model/spec/limits.ts";
import { imageSourceKeys } from "./build-keys.ts";
import { serviceFileKeys } from "./config-secret-keys.ts";
import { containerKeys } from "./container-keys.ts";
import { maxReplicas, minMemoryLimitBytes } from "./deploy-keys.ts";
import { serviceGpuKeys } from "./device-request-keys.ts";
import { serviceHookKeys } from "./hook-keys.ts";
import {
  boolean,
  bytes,
  choice,
  command,
  cpus,
  duration,
  integer,
  noEffect,
  optionalText,
  pairs,
  path,
  protectiveChoice,
  type SectionSchema,
  section,
  supported,
  text,
  texts,
} from "./key-schema.ts";
import { serviceNetworkKeys } from "./network-keys.ts";
import { unsupportedServiceKeys } from "./unsupported-keys.ts";

export const behaviorChoices = ["skein", "compose"] as const;

export const protocols = ["tcp", "udp"] as const;
export const portModes = ["ingress", "host"] as const;
export const appProtocols = ["auto", "http", "tcp"] as const;
export const proxyProtocols = ["v1", "v2"] as const;
export const mountKinds = ["bind", "volume", "tmpfs", "image"] as const;
export const recursions = ["enabled", "disabled", "writable", "readonly"] as const;

const supportedServiceKeys: SectionSchema = {
  image: supported(
    text,
    "example/web:2",
    "The image to run. Required without `build`. With the process runtime: a command or an absolute path on the host.",
  ),
  command: supported(
    command,
    '["serve", "--verbose"]',
    "Replaces the image's command. A string is split into words as a shell would, but no shell runs it.",
  ),
  entrypoint: supported(
    command,
    "/bin/tini --",
    "Replaces the image's entrypoint. Same syntax as `command`.",
  ),
  environment: supported(
    pairs,
    "{MESSAGE: hello}",
    "Environment variables, which override `env_file`. A key without a value inherits it from the CLI's environment. Numbers are passed as written: `1.10` stays `1.10`.",
  ),
  env_file: supported(
    { kind: "items", section: "env_file", shape: "PATH", isPath: true },
    "./web.env",
    "Files of `KEY=value` or `KEY: value` lines, read by the CLI. Later files override earlier ones.",
  ),
  working_dir: supported(optionalText, "/srv", "The directory in which the command runs."),
  user: supported(optionalText, '"1000:1000"', "The user, or `user:group`, that runs the command."),
  hostname: supported(
    optionalText,
    "web-host",
    "The container's host name, which is also a DNS name of the service.",
  ),
  extends: supported(
    { kind: "short", section: "extends", shape: "SERVICE" },
    "{service: base, file: ./base.yaml}",
    "A base service, in this file or another. This service is merged over it like an override file.",
  ),
  profiles: supported(
    texts,
    "[debug]",
    "The service is deployed only if `--profile` or `COMPOSE_PROFILES` activates one of these.",
  ),
  label_file: supported(
    { kind: "texts", isPath: true },
    "./web.labels",
    "Files of `KEY=value` lines that become labels; `labels` override them.",
  ),
  labels: supported(
    pairs,
    "{team: shop}",
    "Labels of the container. Keys that start with `skein.` are reserved.",
  ),
  ports: supported(
    {
      kind: "items",
      section: "port",
      shape: "[PUBLISHED:]TARGET[/PROTOCOL]",
      identity: "port",
    },
    '["8080:80"]',
    "`8080:80` publishes port 8080 on every node, balanced over all tasks. `80` alone gives each task a free port on its own node. Ranges (`8000-8002:80-82`) are allowed, and `8000-8010:80` picks a free port. `127.0.0.1:8080:80` listens on that address only. See [publish ports](../how-to/publish-ports.md).",
  ),
  expose: supported(
    texts,
    '["3000"]',
    "Ports, or ranges, on which the container listens. Those of `ports` and `x-ingress` need not be repeated.",
  ),
  volumes: supported(
    { kind: "items", section: "mount", shape: "[SOURCE:]TARGET[:ro]", identity: "target" },
    '["/srv/data:/data:ro"]',
    "A source that starts with `/` is a directory on the node. One that starts with `.`, `~` or `$PWD` is synced from where `skein up` runs. Any other is a volume declared under the top-level `volumes`. Without a source the volume is anonymous, and passes to the replica's next task on that node.",
  ),
  tmpfs: supported(
    { kind: "items", shape: "PATH[:OPTIONS]", identity: "target" },
    "/run:size=64m,mode=1777",
    "Directories kept in memory. The options are those of `mount`: `size`, `mode`, `uid`, `gid`, `exec` and others.",
  ),
  healthcheck: supported(
    section("healthcheck"),
    '{test: ["CMD", "true"]}',
    "A health check command that runs inside the container. Default: the image's, if it has one.",
  ),
  "x-healthcheck": supported(
    section("x-healthcheck"),
    '{http: ":8080/healthz"}',
    "An HTTP or TCP health check that the daemon runs, so the image needs no tools.",
  ),
  "x-ingress": supported(
    { kind: "items", section: "ingress", shape: "HOST[/PATH][:PORT]" },
    '["shop.example.com/api:8080"]',
    "Routes requests for a host name, on the HTTP and HTTPS ports of every node, to a port of the container. `*.example.com` matches one label. The port may be omitted if the service has only one.",
  ),
  "x-ports": supported(
    { kind: "items", shape: "HOST:PORT/http" },
    '["shop.example.com:8080/http"]',
    "uncloud's syntax for `x-ingress`, with `/http` or `/https`. `PUBLISHED:TARGET[/PROTOCOL]@host` is a port in mode `host`.",
  ),
  "x-machines": supported(
    texts,
    "[n1, n2]",
    "uncloud's syntax for the names of the nodes that may run the service's tasks.",
  ),
  depends_on: supported(
    { kind: "references", section: "depends_on" },
    "[api]",
    "Services that start first: a new revision of this one waits until they run, or meet `condition`. So does a start after a reboot, for a limited time. In a pod: containers that start first.",
  ),
  ...serviceNetworkKeys,
  volumes_from: supported(
    texts,
    "[api:ro]",
    "Services whose mounts this one shares, including the volumes of their images: `NAME`, or `NAME:ro` for read-only access. It runs on their node.",
  ),
  "x-pod": supported(
    text,
    "shop",
    "Services with the same value form a pod of that name: they share a node and a network, and start and stop together.",
  ),
  deploy: supported(
    // Users often leave an empty `deploy:` after deleting its content.
    { kind: "section", section: "deploy", mayBeEmpty: true },
    "{replicas: 3}",
    "How many tasks run, where, and how they are updated.",
  ),
  "x-placement": supported(
    section("x-placement"),
    "{strategy: pack}",
    "How nodes are chosen among those that may run a task.",
  ),
  "x-balance": supported(
    section("x-balance"),
    "{slow_start: 1m}",
    "How traffic is balanced over the replicas.",
  ),
  "x-autoscale": supported(
    section("x-autoscale"),
    "{max: 5, concurrency: 20}",
    "Scales the replicas with the load. `deploy.replicas` is then the initial count.",
  ),
  "x-failover": supported(
    section("x-failover"),
    "{after: 1m}",
    "When the tasks of a failed node start elsewhere, and what happens when it returns.",
  ),
  "x-update": supported(
    section("x-update"),
    "{strategy: blue-green}",
    "The rollout strategy, in addition to `deploy.update_config`.",
  ),
  "x-behavior": supported(
    choice(behaviorChoices),
    "compose",
    "Overrides the top-level `x-behavior` for this service, or its whole pod.",
  ),
  "x-restore-point": supported(
    boolean,
    "false",
    "With `false`, an update of the service takes no [restore point](../how-to/update-a-service.md#restore-points), and its data is part of no other. It applies to the whole pod.",
  ),
  "x-priority": supported(
    integer(-maxPriority, maxPriority),
    "100",
    "If capacity runs out, tasks of a higher priority preempt those of a lower one, which become pending. Default 0.",
  ),
  "x-schedule": supported(
    { kind: "short", section: "x-schedule", shape: "MINUTE HOUR DAY MONTH WEEKDAY" },
    '"0 3 * * *"',
    "Makes the service a cron job, which runs once per due time in the whole cluster.",
  ),
  triggers: supported(
    section("triggers"),
    "{manual: true}",
    "What starts an entry of `jobs`. Required there, and not allowed in `services`.",
  ),
  "x-job": supported(
    section("x-job"),
    "{parallelism: 2}",
    "How a job (`deploy.mode: replicated-job`) runs.",
  ),
  scale: supported(integer(0, maxReplicas), "2", "The same as `deploy.replicas`."),
  restart: supported(
    optionalText,
    "on-failure:3",
    "`no`, `always`, `on-failure`, `on-failure:ATTEMPTS` or `unless-stopped`. Default `always`, but a service without ports, routes, `deploy.replicas` or `deploy.mode` is complete once it exits with 0.",
  ),
  stop_signal: supported(
    optionalText,
    "SIGINT",
    "The signal that stops the process. Default: the image's.",
  ),
  stop_grace_period: supported(
    duration(),
    "30s",
    "How long the process may take to stop before it is killed. Before that, in-flight requests get the same time to finish, and at least 10s. Default 10s.",
  ),
  init: supported(boolean, "true", "Runs a small init process as PID 1. Default false."),
  read_only: supported(
    boolean,
    "true",
    "Makes the container's root file system read-only. Default false.",
  ),
  cap_add: supported(texts, "[NET_ADMIN]", "Linux capabilities to add."),
  cap_drop: supported(texts, "[ALL]", "Linux capabilities to drop."),
  ...containerKeys,
  ...serviceHookKeys,
  ...serviceGpuKeys,
  platform: supported(
    optionalText,
    "linux/arm64",
    "`OS/ARCH`: the same as constraints on `node.platform.os` and `node.platform.arch`.",
  ),
  ...imageSourceKeys,
  cpus: supported(cpus, "0.5", "The same as `deploy.resources.limits.cpus`."),
  mem_limit: supported(
    bytes(minMemoryLimitBytes),
    "256m",
    "The same as `deploy.resources.limits.memory`.",
  ),
  mem_reservation: supported(
    bytes(),
    "128m",
    "The same as `deploy.resources.reservations.memory`.",
  ),
};

export const serviceKeys: SectionSchema = {
  ...supportedServiceKeys,
  ...serviceFileKeys,
  ...unsupportedServiceKeys,
};

export const envFileKeys: SectionSchema = {
  path: supported(path, "./other.env", "The file's path, relative to the manifest. Required."),
  required: supported(boolean, "false", "Whether it must exist. Default true."),
  format: supported(
    choice(["raw"]),
    "raw",
    "`raw` reads values literally, including quotes and dollar signs.",
  ),
};

export const portKeys: SectionSchema = {
  target: supported(integer(1, 65_535), "81", "The port of the container. Required."),
  published: supported(
    text,
    '"8081"',
    "The published port. 0 picks a free port, and a range picks a free one within it. Default: a free port on the task's node; in mode `ingress`, one from 30000 to 32767.",
  ),
  protocol: supported(choice(protocols), "udp", "Default `tcp`."),
  mode: supported(
    choice(portModes),
    "host",
    "`ingress` listens on every node and is balanced; `host` is bound on the node of each task. Default: `ingress` if `published` is set and not 0, else `host`.",
  ),
  "x-sticky": supported(
    boolean,
    "true",
    "Sends all connections from one client address to the same replica, on every node. For TCP in mode `ingress`.",
  ),
  app_protocol: supported(
    text,
    "http",
    "The application protocol. `http` is proxied request by request, as are `h2c` and `grpc`, which use HTTP/2 to the replicas. `tcp`, or any other value, is forwarded as raw bytes. Default `auto`: detected from the first bytes that either side sends; a connection without any is closed after a minute.",
  ),
  "x-proxy-protocol": supported(
    choice(proxyProtocols),
    "v2",
    "Starts each connection to a replica with a PROXY protocol header that holds the client's address, and forwards it as raw bytes. For TCP in mode `ingress`.",
  ),
  name: noEffect("A display name."),
  host_ip: supported(
    text,
    "127.0.0.1",
    "The only address to listen on, on the nodes that have it. Default: all.",
  ),
};

export const mountKeys: SectionSchema = {
  type: supported(
    protectiveChoice(mountKinds, ["npipe", "cluster"]),
    "tmpfs",
    "The mount type. Required. An `image` is read-only, and needs Docker 28.",
  ),
  source: supported(
    text,
    "/srv/other",
    "The node's directory, or the name of the volume or image.",
  ),
  target: supported(text, "/other", "The path in the container. Required."),
  read_only: supported(boolean, "true", "Default false."),
  "x-shared": supported(
    boolean,
    "true",
    "Declares that all nodes see the same files at the absolute path of a bind mount, as on NFS, so that it ties a task to no node. Default false.",
  ),
  consistency: noEffect("A hint for Docker Desktop."),
  bind: supported(section("bind"), "{propagation: rslave}", "Options of a bind mount."),
  volume: supported(section("mount_volume"), "{nocopy: true}", "Options of a volume mount."),
  tmpfs: supported(section("mount_tmpfs"), "{size: 64m}", "Options of a tmpfs mount."),
  image: supported(section("mount_image"), "{subpath: usr}", "Options of an image mount."),
};

export const propagations = [
  "rprivate",
  "private",
  "rshared",
  "shared",
  "rslave",
  "slave",
] as const;

export const selinuxRemedy = "if SELinux is enabled, label the directory on the nodes with `chcon`";

export const bindKeys: SectionSchema = {
  propagation: supported(
    choice(propagations),
    "rslave",
    "The mount propagation mode. Default: the engine's.",
  ),
  create_host_path: supported(
    boolean,
    "true",
    "Whether a missing directory is created. Default: only if no eligible node has it; always in a global mode.",
  ),
  selinux: noEffect(`SELinux labels; ${selinuxRemedy}.`),
  recursive: supported(
    choice(recursions),
    "disabled",
    "How submounts are handled. Default `enabled`; `readonly` needs Docker 25.",
  ),
};

export const mountVolumeKeys: SectionSchema = {
  nocopy: supported(
    boolean,
    "true",
    "Leaves a new volume empty instead of copying the image's files into it. Default false.",
  ),
  labels: supported(pairs, "{team: shop}", "Labels set when the volume is created."),
  subpath: supported(
    text,
    "logs",
    "An existing path in the volume to mount instead of its root. Needs Docker 26.",
  ),
};

export const mountTmpfsKeys: SectionSchema = {
  size: supported(bytes(), "64m", "The size limit. Default: half the node's memory."),
  mode: supported(text, "0o1777", "Its permissions, an octal number. Default `1777`."),
};

export const extendsKeys: SectionSchema = {
  service: supported(text, "base", "The service to extend. Required."),
  file: supported(path, "./base.yaml", "The manifest that defines it. Default: this one."),
};

const timingKeys: SectionSchema = {
  interval: supported(duration(1), "10s", "The time between checks. Default 30s."),
  timeout: supported(duration(1), "3s", "How long one check may take. Default 30s."),
  retries: supported(
    integer(1, 1_000_000),
    "5",
    "How many checks in a row must fail for the container to count as unhealthy. Default 3.",
  ),
  start_period: supported(
    duration(),
    "20s",
    "While the container starts, failed checks do not count for this long. Default 0s.",
  ),
  start_interval: supported(
    duration(1),
    "1s",
    "The time between checks during the start period. Default 5s.",
  ),
};

const keepUnhealthy = supported(
  boolean,
  "true",
  "Keeps an unhealthy container running without traffic, for debugging, instead of restarting it. Default false.",
);

export const healthcheckKeys: SectionSchema = {
  test: supported(
    command,
    '["CMD", "/healthy"]',
    '`["CMD", program, argument…]`, `["CMD-SHELL", line]` or a line for `/bin/sh -c`; exit status 0 is healthy. `["NONE"]` disables the check, including that of the image. Default: the check of the image, with the timing set here, except `start_interval`.',
  ),
  disable: supported(
    boolean,
    "true",
    "Disables the check, including that of the image. Default false.",
  ),
  ...timingKeys,
  "x-keep-unhealthy": keepUnhealthy,
};

export const dependencyConditions = [
  "service_started",
  "service_healthy",
  "service_completed_successfully",
] as const;

export const dependsOnKeys: SectionSchema = {
  condition: supported(
    choice(dependencyConditions),
    "service_healthy",
    "`service_started` (the default), `service_healthy`, or `service_completed_successfully`, which turns that service into a job unless its mode is `global`. Without `restart`, such a job is not retried.",
  ),
  restart: supported(
    boolean,
    "true",
    "Whether tasks of this service are replaced when that one has been updated. Default false.",
  ),
  required: supported(boolean, "false", "Whether that service has to exist. Default true."),
};

export const daemonHealthcheckKeys: SectionSchema = {
  http: supported(text, '":9000/healthz"', "`:PORT/PATH`; any status from 200 to 399 is healthy."),
  tcp: supported(text, '":5432"', "`:PORT`; healthy if it accepts a connection."),
  host: supported(
    text,
    "shop.example.com",
    "The `Host` header of an `http` check. Default: the first `x-ingress` host without `*`, preferring those of the checked port; else one with `www` for `*`; else `localhost`.",
  ),
  ...timingKeys,
  "keep-unhealthy": keepUnhealthy,
};
