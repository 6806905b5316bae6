import { allow, type FieldRules, findRefused } from "./field-rules.ts";
import { mountsOf } from "./pod.ts";
import type { ActionSpec, ProbeSpec } from "./pods/lifecycle-spec.ts";
import type { SchedulingSpec } from "./pods/scheduling-spec.ts";
import type {
  EngineOptions,
  IngressRule,
  MountSpec,
  PodContainer,
  PortSpec,
  ServiceSpec,
  TaskTemplate,
} from "./service-spec.ts";
import { poolVolumePrefix } from "./storage/pool-names.ts";
import { resolveTemplatedName, sampleName } from "./templates/resolve-name.ts";

/**
 * The allow-list for deploy tokens: a rule for every field of a service spec. A field without one
 * is a type error, and is refused at run time. The Compose compiler only warns about settings that
 * are known to be dangerous; this refuses everything that is not known to be safe.
 */

/** The engine's default capabilities. Manifests often add some back after `cap_drop: [ALL]`. */
const defaultCapabilities = new Set([
  ...["AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD"],
  ...["NET_BIND_SERVICE", "NET_RAW", "SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT"],
]);
/** Host paths that any service may mount read-only. */
const publicPaths = new Set(["/etc/localtime", "/etc/timezone"]);
/** Other log drivers make the engine connect to host addresses and sockets, or read host files. */
const safeLogDrivers = new Set(["json-file", "local", "none"]);
/** Prefix of the file sync volumes, which all services that mount the same files share. */
const syncVolumePrefix = "skein-files-";
/** Other options name a file or an address, for Podman or for the engine's default driver. */
const safeLogOption =
  /^(?:max-(?:size|file|buffer-size)|compress|mode|tag|(?:labels|env)(?:-regex)?)$/;
/** Labels that record a volume's owner. */
const reservedLabel = /^(?:skein\.|com\.docker\.(?:compose\.project|stack\.namespace)$)/;

const withinPod = (value: string) => value.startsWith("service:");
const blockRate = allow("path", "rate");

const engineRules: FieldRules<EngineOptions> = {
  privileged: (isSet) => isSet && "`privileged`",
  devices: (items) => items.length > 0 && "`devices`",
  deviceRules: (items) => items.length > 0 && "`device_cgroup_rules`",
  securityOptions: (items) =>
    items.some((option) => !/^no-new-privileges(?:[:=]true)?$/.test(option)) && "`security_opt`",
  ipc: (mode) => !withinPod(mode) && !["private", "shareable", "none"].includes(mode) && "`ipc`",
  pid: (mode) => !withinPod(mode) && "`pid`",
  uts: () => "`uts`",
  userNamespace: () => "`userns_mode`",
  cgroupNamespace: (mode) => mode !== "private" && "`cgroup`",
  cgroupParent: () => "`cgroup_parent`",
  ociRuntime: () => "`runtime`",
  cpuRealtimePeriodMicros: () => "`cpu_rt_period`",
  cpuRealtimeRuntimeMicros: () => "`cpu_rt_runtime`",
  oomKillDisable: (isSet) => isSet && "`oom_kill_disable`",
  oomScoreAdjustment: (score) => score < 0 && "`oom_score_adj`",
  logging: {
    driver: (driver) => !safeLogDrivers.has(driver) && "`logging.driver`",
    options: (options) =>
      Object.keys(options).flatMap((name) =>
        safeLogOption.test(name) ? [] : `\`logging.options.${name}\``,
      ),
  },
  // The engine accepts only sysctls of the container's own namespaces.
  sysctls: "allowed",
  domainName: "owned",
  ...allow("dnsServers", "dnsOptions", "dnsSearch", "groups", "tty", "openStdin", "umask"),
  ...allow("cpuShares", "cpuPeriodMicros", "cpuQuotaMicros", "cpuSet", "pidsLimit", "shmBytes"),
  ...allow("memorySwapBytes", "memorySwappiness", "blockWeight", "storageOptions"),
  extraHosts: allow("host", "address"),
  ulimits: { "*": allow("soft", "hard") },
  blockWeights: allow("path", "weight"),
  blockReadBytes: blockRate,
  blockWriteBytes: blockRate,
  blockReads: blockRate,
  blockWrites: blockRate,
};

const mountRules: FieldRules<MountSpec> = {
  kind: (_, mount) => findMountPrivileges(mount),
  source: "owned",
  readOnly: "checked",
  driver: { name: "checked", options: "checked" },
  propagation: (mode) => mode.endsWith("shared") && "`bind.propagation`",
  subpath: (path) => /(?:^|\/)\.\.(?:\/|$)/.test(path) && "a `subpath` with `..`",
  tmpfsOptions: (options) =>
    options.flatMap((option) => (tmpfsOption.test(option) ? [] : `the tmpfs option \`${option}\``)),
  volumeLabels: (labels) =>
    Object.keys(labels).flatMap((name) =>
      reservedLabel.test(name) ? `the volume label \`${name}\`` : [],
    ),
  // The node keeps `within` inside the volume.
  delivery: {
    ...allow("path", "within", "isFile", "isRoaming", "isImplied"),
    pieces: allow("digest", "size"),
  },
  ...allow("target", "recursive", "createsSource", "isShared", "noCopy", "sizeBytes", "mode"),
  // The node keeps an expanded subpath inside the volume.
  ...allow("isInMemory", "isPerSlot", "pathType", "expandsSubpath"),
};

const portRules: FieldRules<PortSpec> = {
  published: "owned",
  count: "owned",
  among: { first: "owned", last: "owned" },
  address: "checked",
  ...allow("target", "protocol", "mode", "isSticky", "appProtocol", "isH2c", "proxyProtocol"),
};

const processRules = allow("command", "environment", "user", "workingDirectory");
const probeTiming = allow("intervalMs", "timeoutMs", "retries", "startPeriodMs");
const amounts = allow("cpuMillis", "memoryBytes");

const actionRules: FieldRules<ActionSpec> = {
  // The daemon would connect there from the host's network.
  address: () => "`host` in a probe or hook",
  headers: allow("name", "value"),
  ...allow("kind", "argv", "port", "path", "isTls", "service", "durationMs"),
};

const probeRules: FieldRules<ProbeSpec> = {
  action: actionRules,
  ...allow("initialDelayMs", "intervalMs", "timeoutMs", "graceMs"),
  ...allow("successThreshold", "failureThreshold"),
};

/** A value set is always looked up in the service's own namespace. */
const inputRules = {
  name: "allowed",
  source: {
    set: allow("kind", "name", "isOptional"),
    ...allow("kind", "text", "key", "path", "of", "divisor", "audience"),
  },
} as const;

const containerRules: FieldRules<Pick<TaskTemplate, keyof TaskTemplate & keyof PodContainer>> = {
  image: "owned",
  platformImages: "owned",
  hostname: "owned",
  engine: engineRules,
  mounts: mountRules,
  hostPorts: portRules,
  values: { name: "owned", ...allow("kind", "version", "target", "mode", "uid", "gid") },
  capAdd: (names) =>
    names.flatMap((name) => (defaultCapabilities.has(name) ? [] : `\`cap_add: ${name}\``)),
  deviceRequests: (items) => items.length > 0 && "`gpus`",
  postStart: { ...processRules, privileged: () => "`post_start.privileged`" },
  preStop: { ...processRules, privileged: () => "`pre_stop.privileged`" },
  ...processRules,
  ...allow("pullPolicy", "entrypoint", "labels", "exposedPorts", "init", "readOnlyRoot", "capDrop"),
  ...allow("isHealthCheckDisabled", "stopSignal", "stopGracePeriodMs"),
  healthCheck: {
    ...probeTiming,
    ...allow("startIntervalMs", "keepUnhealthy"),
    test: allow("kind", "argv", "port", "path", "host"),
  },
  imageHealthTiming: probeTiming,
  lifecycle: {
    startup: probeRules,
    readiness: probeRules,
    liveness: probeRules,
    postStart: actionRules,
    preStop: actionRules,
    ...allow("isSidecar", "requiresNonRoot", "group", "closesStdin", "followsRedirects"),
    terminationLog: allow("path", "fallsBackToLogs"),
  },
  variables: inputRules,
  // The node keeps file names and subpaths inside the directory.
  projections: {
    files: { ...inputRules, mode: "allowed" },
    ...allow("target", "subpath", "expandsSubpath"),
  },
  limits: amounts,
  reservations: amounts,
  genericResources: allow("kind", "count"),
  countedResources: allow("name", "requests", "limits"),
  restart: allow("condition", "delayMs", "maxAttempts", "windowMs"),
  volumesFrom: allow("container", "readOnly"),
  // An admin may have given the source host paths, now or later.
  volumeSources: () => "`volumes_from` outside a pod",
};

const ingressRules: FieldRules<IngressRule> = {
  host: "owned",
  path: "checked",
  port: "allowed",
  https: { certificate: "owned", key: "owned", ...allow("mode", "redirects") },
  options: {
    ...allow("isSticky", "weight", "isH2c", "stripsPrefix", "rewrite", "maxBodyBytes", "timeoutMs"),
    ...allow("idleTimeoutMs", "compresses", "isInMaintenance", "maintenancePage", "trustedProxies"),
    ...allow("logsAccess", "allow"),
    // The URL resolves only to what the service itself may reach.
    forwardAuth: allow("url", "headers", "signIn"),
    redirect: allow("to", "isPermanent", "dropsPath"),
    requestHeaders: allow("name", "value"),
    responseHeaders: allow("name", "value"),
    rateLimit: allow("requests", "perMs", "burst"),
    users: allow("name", "hash"),
    hsts: allow("maxAgeMs", "includesSubdomains", "isPreloaded"),
    cors: allow("origins", "methods", "headers", "exposedHeaders", "allowsCredentials", "maxAgeMs"),
  },
};

const rolloutRules = {
  ...allow("parallelism", "delayMs", "order", "waitsForRoom"),
  ...allow("monitorMs", "failureAction", "maxFailureRatio"),
};

const selector = allow("key", "operator", "values");

const schedulingRules: FieldRules<SchedulingSpec> = {
  nodes: () => false,
  preferredNodes: { selector, weight: "allowed" },
  affinity: {
    selector,
    // It would keep other tenants' pods off the pod's nodes.
    namespaces: (_, { isAnti, weight }) =>
      isAnti === true && weight === undefined && "required `podAntiAffinity` to other namespaces",
    ...allow("topologyKey", "isAnti", "weight"),
  },
  spread: {
    selector,
    ...allow("topologyKey", "maxSkew", "minDomains", "countsAllNodes", "skipsUnschedulable"),
  },
  priorityClass: "checked",
  toleratesCordon: "allowed",
};

/** It runs only in a service whose own spec has it, so it gains nothing over `command`. */
const backupCommandRules = allow("command", "dump", "container", "timeoutMs");

export const specRules: FieldRules<ServiceSpec> = {
  namespace: "owned",
  name: "owned",
  owner: allow("kind", "name", "uid"),
  template: {
    ...containerRules,
    networkMode: (mode) => mode !== "none" && `\`network_mode: ${mode}\``,
    startsAttached: "allowed",
    sandbox: {
      ...allow("source", "labels", "annotations", "hostname", "subdomain"),
      ...allow("isHostnameQualified", "sysctls", "deadlineMs"),
      dns: allow("base", "servers", "searches", "options"),
      hostAliases: allow("address", "names"),
      ipc: () => "`hostIPC`",
      pid: (mode) => mode === "host" && "`hostPID`",
      ...allow("fsGroup", "checksRootGroupOnly"),
      ...allow("serviceAccount", "mountsToken", "pullSecrets", "hasServiceLinks"),
      scheduling: schedulingRules,
      naming: allow("kind", "name", "prefix", "first"),
      ports: allow("name", "port", "protocol"),
    },
    pod: {
      main: "owned",
      others: { ...containerRules, name: "owned", ...allow("role", "startsAfterHealthy") },
    },
  },
  ports: portRules,
  ingress: ingressRules,
  network: {
    aliases: "owned",
    attachments: {
      key: "owned",
      name: "owned",
      aliases: "owned",
      ...allow("hidesName", "address", "subnet", "isInternal", "isExternal", "labels"),
    },
    // These affect only the service's own namespace.
    ...allow("links", "allow", "externals", "resolvesToTasks"),
  },
  volumes: {
    "*": {
      isExternal: "allowed",
      replication: {
        copies: allow("count", "intervalMs", "failover", "maxLossMs"),
        snapshots: allow("hourly", "daily", "weekly"),
        sizeBytes: "allowed",
      },
      backup: {
        repository: "checked",
        secret: "checked",
        cron: "checked",
        timezone: "checked",
        keepMs: "checked",
        thinning: { hourly: "checked", daily: "checked", weekly: "checked", monthly: "checked" },
        stops: "checked",
        before: backupCommandRules,
        acceptsLive: "checked",
      },
      coverage: {
        before: backupCommandRules,
        ...allow("isOff", "cron", "timezone", "stops", "acceptsLive"),
      },
      export: {
        directory: () => "`x-export.directory`",
        ...allow("cron", "timezone", "keep", "stops"),
      },
    },
  },
  placement: {
    priority: "checked",
    constraints: allow("key", "operator", "value"),
    preferences: allow("spread"),
    ...allow("maxReplicasPerNode", "strategy"),
  },
  // Templates read them.
  labels: "checked",
  ...allow("isStopped", "awaitsRemoval"),
  ...allow("removedAtEnd", "requiredPaths", "extensions", "containerExtensions"),
  mode: allow("kind", "replicas", "completions", "parallelism", "retries"),
  autoscale: {
    ...allow("min", "max", "concurrency"),
    ...allow("cpuPercent", "cpuMillis", "memoryPercent", "memoryBytes"),
    ...allow("windowMs", "cooldownMs", "idleMs", "holdMs"),
  },
  hook: allow("key", "container", "hasOwnImage", "timeoutMs"),
  schedule: {
    ...allow("cron", "timezone", "queuesRun", "skipsMissed"),
    ...allow("overlap", "isSuspended", "refusesManualRun"),
    more: allow("cron", "timezone", "queuesRun", "skipsMissed"),
  },
  ...allow("runDeadlineMs"),
  batch: {
    ...allow("backoffLimit", "deadlineMs", "ttlMs", "startingDeadlineMs"),
    ...allow("isIndexed", "isWorkQueue", "isSuspended"),
    history: allow("succeeded", "failed"),
  },
  update: {
    ...rolloutRules,
    pods: {
      ...allow("kind", "partition", "isOrdered", "isPaused", "progressDeadlineMs", "historyLimit"),
      maxSurge: allow("value", "isPercent"),
      maxUnavailable: allow("value", "isPercent"),
    },
    strategy: {
      ...allow("kind", "keepMs", "weightPercent", "bakeMs", "pauses"),
      share: allow("kind", "count", "percent"),
    },
  },
  rollback: rolloutRules,
  ...allow("publicPorts", "keepsPortsOpen", "keeps9200Private"),
  formerRoutes: allow("name", "published", "target"),
  ...allow("onlyReportsHealth", "mayComplete", "givesUp", "rollsBackDatabase", "autoUpdate"),
  ...allow("skipsRestorePoint"),
  failover: allow("afterMs", "reconnect", "isFenced", "isUnfenced"),
  balance: allow(
    "strategy",
    "locality",
    "preferLocal",
    "slowStartMs",
    "maxFails",
    "retryBudget",
    "isPerRequest",
  ),
  dependsOn: allow("service", "condition", "isRequired", "restart"),
};

/** Lists the settings through which a service can escape its containers, in manifest terms. */
export function findPrivilegedSettings(
  spec: ServiceSpec,
  template = spec.template,
): readonly string[] {
  const volumes = mountsOf(template).flatMap(({ kind, source }) =>
    kind === "volume" && source !== undefined && !isPlainVolume(resolveTemplatedName(source, spec))
      ? `the volume ${source}`
      : [],
  );
  return [...new Set([...findRefused(specRules, { ...spec, template }), ...volumes])];
}

/** Lists those of a container's settings that are parts of `privileged`, or join a host namespace. */
export function findHostPrivileges(container: TaskTemplate): readonly string[] {
  const { capAdd, postStart, preStop, networkMode, sandbox, engine = {} } = container;
  const { privileged, devices, deviceRules, securityOptions } = engine;
  const { ipc, pid, uts, userNamespace, cgroupNamespace } = engine;
  const namespaces = { ipc, pid, uts, userNamespace, cgroupNamespace };
  const template = {
    engine: { privileged, devices, deviceRules, securityOptions, ...namespaces },
    capAdd,
    postStart,
    preStop,
    networkMode,
    sandbox: { ipc: sandbox?.ipc, pid: sandbox?.pid },
  };
  return [...new Set(findRefused(specRules, { template }))];
}

/** Whether the name is neither a path nor that of a shared copy or a pool, in any task. */
export function isPlainVolume(resolved: string): boolean {
  const [start = "", ...placeholders] = resolved.split("{{");
  const mayBeCopy = [syncVolumePrefix, poolVolumePrefix].some(
    (prefix) => start.startsWith(prefix) || (placeholders.length > 0 && prefix.startsWith(start)),
  );
  return !mayBeCopy && /^\w[\w.-]*$/.test(sampleName(resolved));
}

/** The daemon would create a missing subpath on the host. */
export function isPublicMount({ source = "", readOnly, subpath }: MountSpec): boolean {
  return readOnly && !subpath && publicPaths.has(source);
}

function findMountPrivileges(mount: MountSpec): string[] {
  const { kind, source, target, readOnly, delivery, driver } = mount;
  if (driver !== undefined && (driver.options["device"] ?? "").startsWith("/"))
    return [`the host path ${driver.options["device"]}`];
  if (driver !== undefined && !isConfinedDriver(driver))
    return [`the \`driver\` or \`driver_opts\` of the volume at ${target}`];
  if (kind === "volume") return [];
  if (delivery !== undefined)
    return readOnly ? [] : [`write access to the shared copy at ${target}`];
  if (kind !== "bind" || isPublicMount(mount)) return [];
  return [`the host path ${source}`];
}

const tmpfsOption =
  /^(?:(?:size|nr_blocks|nr_inodes|mode|uid|gid)=\w+%?|defaults|r[ow]|(?:no)?(?:exec|suid|dev|atime|diratime|relatime|strictatime)|a?sync|noswap|inode(?:32|64)|huge=\w+|)$/;

/**
 * Whether a volume stays in the engine's own storage or in memory. Options are checked against an
 * allow-list, because a template in them is filled in later and could turn into a bind mount.
 */
export function isConfinedDriver({ name, options }: NonNullable<MountSpec["driver"]>): boolean {
  const { type, device = "", o = "", size = "", ...unknown } = options;
  return (
    name === "local" &&
    Object.keys(unknown).length === 0 &&
    (type === undefined ? device === "" : type === "tmpfs" || type === "ramfs") &&
    [device, size].every((value) => /^[\w .-]*$/.test(value)) &&
    o.split(",").every((option) => tmpfsOption.test(option.trim()))
  );
}
