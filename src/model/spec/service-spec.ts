import { z } from "zod";
import { autoscaleSpec } from "./autoscale-spec.ts";
import type { BuildSpec } from "./images/build-spec.ts";
import { maxJobCompletions, maxPodContainers, maxPriority, maxScheduleTimes } from "./limits.ts";
import { balanceSpec } from "./network/balance-spec.ts";
import { formerRouteSpec, ingressRuleSpec } from "./network/ingress-spec.ts";
import { networkSpec } from "./network/network-spec.ts";
import { batchSpec } from "./pods/batch-spec.ts";
import { containerInputFields } from "./pods/input-spec.ts";
import { lifecycleSpec } from "./pods/lifecycle-spec.ts";
import { podMountFields, podMountKinds } from "./pods/mount-spec.ts";
import { podUpdateSpec } from "./pods/pod-update-spec.ts";
import { ownerSpec, sandboxSpec } from "./pods/sandbox-spec.ts";
import { protectionFields } from "./storage/protection-spec.ts";
import { maxOwnerId, type ValueMount } from "./storage/stored-value-spec.ts";

/**
 * The schema of a service spec, the canonical form of a service. Compose files, the API and the CLI
 * all compile to it, and the cluster stores it. All defaults are already filled in.
 */

// Shared instances: building a schema takes time, which adds to every CLI start.
const text = z.string();
const texts = z.array(text);
const stringMap = z.record(text, text);
const integer = z.int();
const natural = integer.nonnegative();
const positive = integer.positive();
const port = integer.min(1).max(65_535);
const flag = z.boolean();
const optionalText = text.optional();
const optionalTexts = texts.optional();
const optionalInteger = integer.optional();
const optionalPositive = positive.optional();
const optionalPort = port.optional();
const optionalFlag = flag.optional();
const optionalTrue = z.literal(true).optional();

/** A command in exec form, without a shell. */
const argv = texts;

/** CPU and memory amounts. `undefined` means unlimited in a limit, and zero in a reservation. */
const amounts = z.strictObject({
  cpuMillis: optionalPositive,
  memoryBytes: optionalPositive,
});

const healthCheckSpec = z.strictObject({
  test: z.discriminatedUnion("kind", [
    /** Runs inside the container. Exit status 0 is healthy. */
    z.strictObject({ kind: z.literal("command"), argv }),
    /** The daemon sends a request. Any status from 200 to 399 is healthy. */
    z.strictObject({
      kind: z.literal("http"),
      port: integer,
      path: text,
      /** The `Host` header. Defaults to one of the service's names. */
      host: optionalText,
    }),
    /** The daemon opens a connection. */
    z.strictObject({ kind: z.literal("tcp"), port: integer }),
  ]),
  intervalMs: positive,
  timeoutMs: positive,
  retries: positive,
  startPeriodMs: natural,
  startIntervalMs: positive,
  /** Leaves an unhealthy container running, without traffic, for debugging. */
  keepUnhealthy: optionalTrue,
});

/**
 * A published port, in one of two modes:
 * - `ingress`: every node listens on `published` and load-balances it.
 * - `host`: the task's node binds `published`, or a free port if that is absent.
 */
const portSpec = z.strictObject({
  target: port,
  published: optionalPort,
  /** The address to listen on. Defaults to all addresses of the node. */
  address: z.union([z.ipv4(), z.ipv6()]).optional(),
  /**
   * A range from which any free port is chosen. In mode `ingress`, `published` holds the choice.
   */
  among: z.strictObject({ first: port, last: port }).optional(),
  /**
   * The length of a range too long to expand into single ports. It starts at `published` and
   * `target`.
   */
  count: optionalPort,
  protocol: z.enum(["tcp", "udp"]),
  mode: z.enum(["ingress", "host"]),
  /** Routes all traffic from one client address to the same replica. */
  isSticky: optionalTrue,
  /** The application protocol. `auto` detects it from the first bytes of each connection. */
  appProtocol: z.enum(["auto", "http", "tcp"]),
  /** With `tcp`: the replicas speak HTTP/2 without TLS, and each request is balanced separately. */
  isH2c: z.literal(true).optional(),
  /** Starts each connection to a replica with a PROXY protocol header that names the client. */
  proxyProtocol: z.enum(["v1", "v2"]).optional(),
});

/** File sync: the content of a local path at deploy time. Stored as a mount's `delivery`. */
const fileSyncSpec = z.strictObject({
  /** The path as written in the manifest: `./conf`. */
  path: text,
  /**
   * Blobs: the file listing, then the packs of file content. Empty if there was nothing at the
   * path.
   */
  pieces: z.array(z.strictObject({ digest: text.regex(/^sha256:[0-9a-f]{64}$/), size: natural })),
  /** For a volume, the path's location inside it. Defaults to the whole volume. */
  within: optionalText,
  /** The path is a single file, with a volume of its own. */
  isFile: optionalTrue,
  /** The volume pins a replica to its node only after the first write. */
  isRoaming: optionalTrue,
  /** The manifest mounts a parent directory of this path, not the path itself. */
  isImplied: optionalTrue,
});

/** Settings of a named volume that do not affect the container. */
const volumeSettings = z.strictObject({
  isExternal: optionalTrue,
  export: z
    .strictObject({
      cron: text,
      timezone: text,
      keep: positive,
      directory: optionalText,
      stops: optionalTrue,
    })
    .optional(),
  ...protectionFields,
});

const mountSpec = z.strictObject({
  kind: z.enum(["bind", "volume", "tmpfs", "image", ...podMountKinds]),
  source: optionalText,
  target: text,
  readOnly: flag,
  delivery: fileSyncSpec.optional(),
  /** Bind mounts only. */
  propagation: z.enum(["rprivate", "private", "rshared", "shared", "rslave", "slave"]).optional(),
  /** How a bind mount treats submounts. Defaults to the engine's behavior. */
  recursive: z.enum(["disabled", "writable", "readonly"]).optional(),
  /**
   * Creates a bind mount's source on any node that lacks it. By default it is created only if no
   * node has it.
   */
  createsSource: optionalTrue,
  /** The volume driver. Defaults to a directory managed by the engine. */
  driver: z.strictObject({ name: text, options: stringMap }).optional(),
  volumeLabels: stringMap.optional(),
  /** The manifest declares that all nodes see the same files in this volume or bind mount. */
  isShared: optionalTrue,
  /** The part of the volume or image to mount. */
  subpath: optionalText,
  /** Does not populate the volume with the image's files at the target. */
  noCopy: optionalFlag,
  /** The size of a tmpfs mount. */
  sizeBytes: optionalPositive,
  /** Options of a tmpfs mount, as for `mount -o`: `uid=70`, `exec`. */
  tmpfsOptions: optionalTexts,
  /** Permissions of a tmpfs mount, e.g. `0o1777`. */
  mode: integer.min(0).max(0o7777).optional(),
  ...podMountFields,
});

const volumeSourceSpec = z.strictObject({
  /** A service in the same namespace. */
  service: text,
  /** Empty unless that service is a pod. */
  container: text,
  readOnly: flag,
});

const ownerId = natural.max(maxOwnerId).optional();

const valueMountSpec = z.strictObject({
  kind: z.enum(["config", "secret"]),
  name: text,
  version: optionalPositive,
  target: text.startsWith("/"),
  mode: natural.max(0o777).optional(),
  uid: ownerId,
  gid: ownerId,
}) satisfies z.ZodType<ValueMount>;

const blockRate = z.strictObject({ path: text, rate: positive });

/** Options passed unchanged to the container engine. An absent option has the engine's default. */
const engineOptions = z.strictObject({
  domainName: optionalText,
  dnsServers: optionalTexts,
  dnsOptions: optionalTexts,
  dnsSearch: optionalTexts,
  extraHosts: z.array(z.strictObject({ host: text, address: text })).optional(),
  groups: optionalTexts,
  ulimits: z.record(text, z.strictObject({ soft: integer, hard: integer })).optional(),
  /** Skein's launcher sets it, since few engines can. */
  umask: z.int().min(0).max(0o7777).optional(),
  sysctls: stringMap.optional(),
  devices: z.array(z.strictObject({ source: text, target: text, permissions: text })).optional(),
  deviceRules: optionalTexts,
  privileged: optionalFlag,
  securityOptions: optionalTexts,
  shmBytes: optionalPositive,
  tty: optionalFlag,
  openStdin: optionalFlag,
  ipc: optionalText,
  pid: optionalText,
  uts: optionalText,
  userNamespace: optionalText,
  cgroupNamespace: optionalText,
  cgroupParent: optionalText,
  ociRuntime: optionalText,
  cpuShares: optionalInteger,
  cpuPeriodMicros: optionalInteger,
  cpuQuotaMicros: optionalInteger,
  cpuRealtimePeriodMicros: optionalInteger,
  cpuRealtimeRuntimeMicros: optionalInteger,
  cpuSet: optionalText,
  /** Memory plus swap. -1 means unlimited swap. */
  memorySwapBytes: optionalInteger,
  memorySwappiness: optionalInteger,
  oomKillDisable: optionalFlag,
  oomScoreAdjustment: optionalInteger,
  pidsLimit: optionalInteger,
  blockWeight: optionalInteger,
  blockWeights: z.array(z.strictObject({ path: text, weight: integer })).optional(),
  blockReadBytes: z.array(blockRate).optional(),
  blockWriteBytes: z.array(blockRate).optional(),
  blockReads: z.array(blockRate).optional(),
  blockWrites: z.array(blockRate).optional(),
  logging: z.strictObject({ driver: optionalText, options: stringMap }).optional(),
  storageOptions: stringMap.optional(),
});

/** A command that runs in a container after it starts or before it stops. */
const hookSpec = z.strictObject({
  command: argv.min(1),
  environment: stringMap,
  user: optionalText,
  workingDirectory: optionalText,
  privileged: optionalTrue,
});
const optionalHooks = z.array(hookSpec).optional();

/**
 * A request to one of the engine's device drivers. Without `count` and `ids`, it takes all devices.
 */
const deviceRequest = z.strictObject({
  capabilities: texts,
  driver: optionalText,
  count: optionalPositive,
  ids: optionalTexts,
  options: stringMap.optional(),
});

/** A quantity of a generic resource that the engine's administrator has declared. */
const genericResource = z.strictObject({ kind: text, count: positive });

const containerFields = {
  image: z.string().min(1),
  /** Compose's `pull_policy`, by default `missing`. It determines what `image` is pinned to. */
  pullPolicy: optionalText,
  /**
   * The pinned image to run on each platform, `image` among them. Nodes of other platforms get no
   * task. The daemon sets it, unless the image runs everywhere or its platforms are unknown. A client
   * sends it only for a build.
   */
  platformImages: stringMap.optional(),
  entrypoint: argv.optional(),
  command: argv.optional(),
  environment: stringMap,
  workingDirectory: optionalText,
  user: optionalText,
  hostname: optionalText,
  /** Labels of the container (Compose `labels`), not of the service. */
  labels: stringMap,
  /** Container ports that the proxy or other services may reach. */
  exposedPorts: z.array(port),
  hostPorts: z.array(portSpec),
  mounts: z.array(mountSpec),
  /** The container's configs and secrets. */
  values: z.array(valueMountSpec).optional(),
  init: flag,
  readOnlyRoot: flag,
  capAdd: texts,
  capDrop: texts,
  /** Defaults to the image's health check, if it has one. */
  healthCheck: healthCheckSpec.optional(),
  /** Overrides the timing of the image's health check. */
  imageHealthTiming: z
    .strictObject({
      intervalMs: optionalPositive,
      timeoutMs: optionalPositive,
      retries: optionalPositive,
      startPeriodMs: optionalPositive,
    })
    .optional(),
  /** Disables all health checks, including the image's. */
  isHealthCheckDisabled: optionalTrue,
  limits: amounts,
  reservations: amounts,
  deviceRequests: z.array(deviceRequest).optional(),
  genericResources: z.array(genericResource).optional(),
  /** Declared amounts that only quotas read, such as those of `ephemeral-storage`. */
  countedResources: z
    .array(z.strictObject({ name: text, requests: optionalPositive, limits: optionalPositive }))
    .optional(),
  postStart: optionalHooks,
  preStop: optionalHooks,
  lifecycle: lifecycleSpec.optional(),
  ...containerInputFields,
  restart: z.strictObject({
    condition: z.enum(["none", "on-failure", "any"]),
    delayMs: natural,
    maxAttempts: natural.optional(),
    windowMs: natural,
  }),
  stopSignal: optionalText,
  stopGracePeriodMs: natural,
  /** Absent if no option is set. */
  engine: engineOptions.optional(),
  /** `volumes_from` within a pod: the containers whose mounts this one inherits. */
  volumesFrom: z
    .array(z.strictObject({ container: text, readOnly: flag }))
    .max(maxPodContainers)
    .optional(),
  /** `volumes_from` outside its pod. The task runs on a node that has a container of each. */
  volumeSources: z.array(volumeSourceSpec).min(1).optional(),
};

const podContainerSchema = z.strictObject({
  ...containerFields,
  /** Unique in the pod. */
  name: text,
  /**
   * - `init`: runs to completion before the next container starts, on its own network.
   * - `companion`: a sidecar, which runs beside the main container and shares its network.
   */
  role: z.enum(["init", "companion"]),
  /** Containers of the pod that must be healthy before this one starts. */
  startsAfterHealthy: texts.max(maxPodContainers).optional(),
});

/** Defines the containers of a task. Any change rolls out a new revision. */
export const taskTemplateSchema = z.strictObject({
  ...containerFields,
  /**
   * The other containers of a pod, absent for a single container. The template itself describes the
   * main container, which owns the pod's network and all its ports.
   */
  pod: z
    .strictObject({
      /** The name of the main container. */
      main: text,
      /** In start order. The main container starts after the init containers. */
      others: z.array(podContainerSchema).max(maxPodContainers),
    })
    .optional(),
  sandbox: sandboxSpec.optional(),
  /** The container starts only once a client has attached to it. */
  startsAttached: optionalTrue,
  /** Host networking or no network. By default the task has its own network namespace. */
  networkMode: z.enum(["host", "none"]).optional(),
});

const rolloutSpec = z.strictObject({
  /** How many tasks are replaced at a time; 0 means all at once. */
  parallelism: natural,
  delayMs: natural,
  order: z.enum(["start-first", "stop-first"]),
  /** The file asks for start-first. By default, a task stops first if its successor needs its room. */
  waitsForRoom: optionalTrue,
  /** How long a new task is monitored for failures. */
  monitorMs: natural,
  failureAction: z.enum(["pause", "continue", "rollback"]),
  maxFailureRatio: z.number().min(0).max(1),
});

const strategySpec = z.discriminatedUnion("kind", [
  /** Starts all new tasks, then switches traffic at once. The old tasks stay for `keepMs`. */
  z.strictObject({ kind: z.literal("blue-green"), keepMs: natural }),
  /** Starts a few new tasks, and updates the rest after they have passed the bake time. */
  z.strictObject({
    kind: z.literal("canary"),
    share: z.discriminatedUnion("kind", [
      z.strictObject({ kind: z.literal("count"), count: positive }),
      z.strictObject({ kind: z.literal("percent"), percent: z.number().positive().max(100) }),
    ]),
    /** The canary's share of requests. Defaults to its share of the tasks. */
    weightPercent: z.number().min(0).max(100).optional(),
    bakeMs: natural,
    /** Whether promotion is manual. */
    pauses: flag,
  }),
]);

const updateSpec = rolloutSpec.extend({
  /** Defaults to a rolling update. */
  strategy: strategySpec.optional(),
  /** For a sandboxed service. `toPodUpdate` derives the other fields from it. */
  pods: podUpdateSpec.optional(),
});

/** Controls what happens to a node's tasks when it fails and when it reconnects. */
const failoverSpec = z.strictObject({
  /**
   * How long the node must be marked failed before its tasks are replaced. Defaults to the
   * scheduler's setting.
   */
  afterMs: natural.optional(),
  /** By default the replacement is kept when the original's node reconnects. */
  reconnect: z.literal("keep-original").optional(),
  /** A partitioned node stops its task before another node may start it. */
  isFenced: optionalTrue,
  /** The only writer of shared storage is replaced without a lease, even if it may still run. */
  isUnfenced: optionalTrue,
});

/** A service in the same namespace that must meet `condition` before this one first starts. */
const dependencySpec = z.strictObject({
  service: text,
  condition: z.enum(["started", "healthy", "completed"]),
  /** Whether the dependency must exist. */
  isRequired: flag,
  /** Whether this service's tasks are replaced after the dependency is updated. */
  restart: flag,
});

const scheduleTimeSpec = z.strictObject({
  /** Empty for a job that runs only on request. */
  cron: text,
  timezone: text,
  /** With the overlap `forbid`, its run starts when the active one has ended. */
  queuesRun: optionalTrue,
  /** Its run is left out if it cannot start on time, as without a leader. */
  skipsMissed: optionalTrue,
});

const scheduleSpec = scheduleTimeSpec.extend({
  /** The policy for a run that is due while another is still active. */
  overlap: z.enum(["forbid", "allow", "replace"]),
  isSuspended: flag,
  /** Its other times. */
  more: z
    .array(scheduleTimeSpec)
    .max(maxScheduleTimes - 1)
    .optional(),
  refusesManualRun: optionalTrue,
});

/** Marks a job as a hook of the service that `oneOffOrigin` names, which waits for it. */
const deployHookSpec = z.strictObject({
  /** The Compose key that declares it. */
  key: z.enum(["pre_start", "x-pre_deploy"]),
  /** The container that declares it, if the service is a pod. */
  container: optionalText,
  /** Otherwise it runs the image of that container. */
  hasOwnImage: optionalTrue,
  /** The run fails once its task has been running for this long. */
  timeoutMs: optionalPositive,
});

export const serviceSpecSchema = z.strictObject({
  namespace: text,
  name: text,
  /** If set, the spec can be replaced only through that object. */
  owner: ownerSpec.optional(),
  /** Labels of the service itself (Compose `deploy.labels`); changing them restarts nothing. */
  labels: stringMap,
  mode: z.discriminatedUnion("kind", [
    z.strictObject({ kind: z.literal("replicated"), replicas: natural }),
    z.strictObject({ kind: z.literal("global") }),
    /** Runs to completion `completions` times, at most `parallelism` at once. */
    z.strictObject({
      kind: z.literal("replicated-job"),
      completions: positive,
      parallelism: positive,
      /** Maximum number of retries per completion. */
      retries: natural,
    }),
    /** Runs to completion once on every node. */
    z.strictObject({
      kind: z.literal("global-job"),
      retries: natural,
    }),
  ]),
  /** If set, `mode.replicas` is only the initial count. */
  autoscale: autoscaleSpec.optional(),
  /** When a job runs. Without a schedule, it runs once after each template change. */
  schedule: scheduleSpec.optional(),
  batch: batchSpec.optional(),
  /** A run of a job without `batch` fails this long after it started. */
  runDeadlineMs: optionalPositive,
  hook: deployHookSpec.optional(),
  /** A user stopped the service. It has no tasks until it is started or deployed again. */
  isStopped: optionalTrue,
  /** A deploy has dropped the service. It is removed when that release has succeeded. */
  awaitsRemoval: optionalTrue,
  /** Removes the job shortly after its run ends, even if the client has disconnected. */
  removedAtEnd: optionalTrue,
  template: taskTemplateSchema,
  /** Published on every node by the proxy. */
  ports: z.array(portSpec),
  /**
   * The entries of `ports` and `hostPorts` that name the wildcard address, as in `5432/tcp`. They are
   * open to everyone, also where the default is private. Changing this restarts nothing.
   */
  publicPorts: optionalTexts,
  /** An upgrade has left its ports open to everyone, until the next deploy replaces the spec. */
  keepsPortsOpen: optionalTrue,
  /** Release 0.6 kept its port 9200 private, and it stays so until the next deploy. */
  keeps9200Private: optionalTrue,
  /** Deleted routes that kept its ports private in release 0.6, and do until its next deploy. */
  formerRoutes: z.array(formerRouteSpec).optional(),
  ingress: z.array(ingressRuleSpec),
  /** Absent if no network option is set. */
  network: networkSpec.optional(),
  update: updateSpec,
  /** Settings for rollbacks. See `defaultRollback` for the default. */
  rollback: rolloutSpec.optional(),
  placement: z.strictObject({
    constraints: z.array(
      z.strictObject({
        /** `node.id`, `node.hostname`, `node.platform.os|arch`, `node.labels.<name>`. */
        key: text,
        operator: z.enum(["==", "!=", "in"]),
        /** With `in`: several values, separated by commas. */
        value: text,
      }),
    ),
    maxReplicasPerNode: optionalPositive,
    /** Spreads tasks evenly over the values of these labels, in order of precedence. */
    preferences: z.array(z.strictObject({ spread: text })).optional(),
    /** `pack` uses as few nodes as possible. By default tasks are spread. */
    strategy: z.enum(["pack"]).optional(),
    /** When capacity is short, tasks of lower priority stay pending. Defaults to 0. */
    priority: integer.min(-maxPriority).max(maxPriority).optional(),
  }),
  failover: failoverSpec.optional(),
  balance: balanceSpec.optional(),
  /** Volume settings by mount source. Changing them restarts nothing. */
  volumes: z.record(text, volumeSettings).optional(),
  /** Bind mount sources that must exist and are never created. */
  requiredPaths: optionalTexts,
  /**
   * An unhealthy container is neither restarted nor loses its traffic, as under Compose. Changing
   * this restarts nothing.
   */
  onlyReportsHealth: optionalTrue,
  /** Its updates wait for no restore point, and no other release saves its data. */
  skipsRestorePoint: optionalTrue,
  /**
   * The containers that are complete once they exit with 0 by themselves, although their policy is
   * `any`. The only container of a task has an empty name. Changing this restarts nothing.
   */
  mayComplete: optionalTexts,
  /** A task that has used up `maxAttempts` is not replaced. Changing this restarts nothing. */
  givesUp: optionalTrue,
  /**
   * The file has `failure_action: rollback` for a database. By default, one that has run a new
   * image stays on it.
   */
  rollsBackDatabase: optionalTrue,
  /** The leader deploys newer images of the containers whose pull policy is an interval. */
  autoUpdate: optionalTrue,
  /** Checked only while a revision has no tasks. Changing them restarts nothing. */
  dependsOn: z.array(dependencySpec).optional(),
  /**
   * The service's `x-` keys that Skein does not interpret, kept for `export`. Those of a nested
   * map, such as `deploy`, are stored under its name.
   */
  extensions: z.record(text, z.json()).optional(),
  /** The same for the other containers of a pod, by container name. */
  containerExtensions: z.record(text, z.record(text, z.json())).optional(),
});

/**
 * Validates a newly submitted service. Committed entries must stay readable, so checks that earlier
 * versions lacked go here and not in {@link serviceSpecSchema}.
 */
export const submittedServiceSchema = serviceSpecSchema.superRefine((spec, context) => {
  for (const path of findNulPaths(spec, [])) {
    const message = "contains a NUL byte, which cannot be passed to a process. Remove it";
    context.addIssue({ code: "custom", path: [...path], message });
  }
  if (spec.mode.kind === "replicated-job" && spec.mode.completions > maxJobCompletions) {
    const message = `a job has at most ${maxJobCompletions} completions. Give each task more work`;
    context.addIssue({ code: "custom", path: ["mode", "completions"], message });
  }
});

/**
 * Returns the paths of strings and keys that contain NUL. Extensions never reach a container and
 * are exempt.
 */
function findNulPaths(value: unknown, path: readonly string[]): readonly (readonly string[])[] {
  if (typeof value === "string") return value.includes("\0") ? [path] : [];
  if (typeof value !== "object" || value === null) return [];
  return Object.entries(value).flatMap(([key, item]) => {
    if (path.length === 0 && /^(?:extensions|containerExtensions)$/.test(key)) return [];
    // Escape the byte, which a terminal would not show.
    const at = [...path, key.replaceAll("\0", "\\0")];
    return key.includes("\0") ? [at] : findNulPaths(item, at);
  });
}

export type ResourceAmounts = z.infer<typeof amounts>;
export type HookSpec = z.infer<typeof hookSpec>;
export type DeviceRequest = z.infer<typeof deviceRequest>;
export type GenericResource = z.infer<typeof genericResource>;
export type HealthCheckSpec = z.infer<typeof healthCheckSpec>;
export type PortSpec = z.infer<typeof portSpec>;
export type VolumeSettings = z.infer<typeof volumeSettings>;
export type VolumeSource = z.infer<typeof volumeSourceSpec>;
export type MountSpec = z.infer<typeof mountSpec>;
export type TaskTemplate = z.infer<typeof taskTemplateSchema>;
export type PodContainer = z.infer<typeof podContainerSchema>;
export type RolloutSpec = z.infer<typeof updateSpec>;
export type FailoverSpec = z.infer<typeof failoverSpec>;
export type StrategySpec = z.infer<typeof strategySpec>;
export type IngressRule = z.infer<typeof ingressRuleSpec>;
export type ScheduleSpec = z.infer<typeof scheduleSpec>;
export type EngineOptions = z.infer<typeof engineOptions>;
export type DependencySpec = z.infer<typeof dependencySpec>;
export type ServiceSpec = z.infer<typeof serviceSpecSchema>;

/** A parsed file: one namespace (the Compose project) and its services. */
export type Manifest = {
  readonly namespace: string;
  /** `x-context`: the only cluster that the manifest may be deployed to. */
  readonly context?: string;
  readonly services: readonly ServiceSpec[];
  /** In build order. Absent if there are none. */
  readonly builds?: readonly BuildSpec[];
  /** The `container_name` of each container in a pod. Specs keep them only as aliases of the pod. */
  readonly containerNames?: ReadonlyMap<string, string>;
  readonly configs: readonly FileSpec[];
  readonly secrets: readonly FileSpec[];
  /** Top-level `x-` keys that Skein does not interpret. */
  readonly extensions: Readonly<Record<string, Json>>;
};

/** An entry of a manifest's top-level `configs` or `secrets`. */
export type FileSpec = {
  readonly key: string;
  /** The cluster-wide name. */
  readonly name: string;
  readonly source:
    | {
        readonly kind: "file";
        readonly path: string;
        /** Returns the content in place of the file, such as its plaintext. */
        readonly read?: () => Uint8Array;
      }
    | {
        readonly kind: "environment";
        readonly variable: string;
        /**
         * Reads the variable in an included project's environment. A function, so that printing
         * this object cannot leak the value.
         */
        readonly read?: () => string | undefined;
      }
    | { readonly kind: "content"; readonly text: string }
    | { readonly kind: "external" };
  readonly labels?: Readonly<Record<string, string>>;
  readonly isTemplate?: true;
};

/** Any JSON value. */
export type Json = z.infer<ReturnType<typeof z.json>>;

/** A position in a file. Lines and columns count from 1. */
export type Position = { readonly file: string; readonly line: number; readonly column: number };

/**
 * An error or notice about a manifest: a full sentence, with the closest valid key if there is one.
 */
export type ManifestProblem = {
  readonly position: Position;
  readonly message: string;
  readonly hint?: string;
  /** Set for a notice that does not fail `lint --strict`. */
  readonly isAdvisory?: true;
};

export type ParsedManifest =
  | {
      readonly kind: "valid";
      readonly manifest: Manifest;
      readonly notices: readonly ManifestProblem[];
      /** All profiles that the services name, including inactive ones. */
      readonly profiles: readonly string[];
    }
  | {
      readonly kind: "invalid";
      readonly problems: readonly ManifestProblem[];
      /** Reported too, since an unset variable may be the cause of a problem. */
      readonly notices: readonly ManifestProblem[];
    };
