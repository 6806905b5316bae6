import { containersOf } from "./pod.ts";
import type { EngineOptions, MountSpec, ServiceSpec, TaskTemplate } from "./service-spec.ts";

/**
 * What reaches out of a container, to its machine or to other containers. `machine-powers.ts` warns
 * of what is known to be dangerous; here all counts that is not known to be harmless.
 */

/** Those that an engine gives unasked: people add some again after `cap_drop: [ALL]`. */
const usualCapabilities = new Set([
  ...["AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD"],
  ...["NET_BIND_SERVICE", "NET_RAW", "SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT"],
]);
/** Of a machine, these may be read. */
const publicPaths = new Set(["/etc/localtime", "/etc/timezone"]);
/** Others have the engine connect to addresses and sockets of the machine, and read its files. */
const plainLogDrivers = new Set(["json-file", "local", "none"]);
/** Volumes with delivered files, which all who mount the same files share. */
const copiesPrefix = "skein-files-";

/** The words of a manifest for an option that reaches out; false where it does not. */
type Verdict<Value> = (value: Value) => string | false;

const harmless = () => false as const;
const withinPod = (value: string) => value.startsWith("service:");

/** Of every option, so that a new one has to be judged. */
const engineVerdicts: {
  readonly [Name in keyof EngineOptions]-?: Verdict<NonNullable<EngineOptions[Name]>>;
} = {
  privileged: (is) => is && "privileged",
  devices: (some) => some.length > 0 && "devices",
  deviceRules: (some) => some.length > 0 && "device_cgroup_rules",
  securityOptions: (some) =>
    some.some((option) => !/^no-new-privileges(?:[:=]true)?$/.test(option)) && "security_opt",
  ipc: (mode) => !withinPod(mode) && !["private", "shareable", "none"].includes(mode) && "ipc",
  pid: (mode) => !withinPod(mode) && "pid",
  uts: () => "uts",
  userNamespace: () => "userns_mode",
  cgroupNamespace: (mode) => mode !== "private" && "cgroup",
  cgroupParent: () => "cgroup_parent",
  ociRuntime: () => "runtime",
  cpuRealtimePeriodMicros: () => "cpu_rt_period",
  cpuRealtimeRuntimeMicros: () => "cpu_rt_runtime",
  oomKillDisable: (is) => is && "oom_kill_disable",
  oomScoreAdjustment: (score) => score < 0 && "oom_score_adj",
  logging: ({ driver = "local" }) => !plainLogDrivers.has(driver) && "logging.driver",
  domainName: harmless,
  dnsServers: harmless,
  dnsOptions: harmless,
  dnsSearch: harmless,
  extraHosts: harmless,
  groups: harmless,
  ulimits: harmless,
  // An engine takes only those of the container's own namespaces.
  sysctls: harmless,
  shmBytes: harmless,
  tty: harmless,
  openStdin: harmless,
  cpuShares: harmless,
  cpuPeriodMicros: harmless,
  cpuQuotaMicros: harmless,
  cpuSet: harmless,
  memorySwapBytes: harmless,
  memorySwappiness: harmless,
  pidsLimit: harmless,
  blockWeight: harmless,
  blockWeights: harmless,
  blockReadBytes: harmless,
  blockWriteBytes: harmless,
  blockReads: harmless,
  blockWrites: harmless,
  storageOptions: harmless,
};

/** By what a service reaches out of its containers, in the words of a manifest. */
export function reachOf(spec: ServiceSpec, template = spec.template): readonly string[] {
  const exportsToPath = Object.values(spec.volumes ?? {}).some((care) => care.export?.directory);
  return [
    ...new Set(containersOf(template).flatMap((each) => reachOfContainer(each.template))),
    ...(exportsToPath ? ["`x-export.directory`"] : []),
  ];
}

function reachOfContainer(container: TaskTemplate): readonly string[] {
  const { engine = {}, capAdd, networkMode, deviceRequests = [], mounts } = container;
  const { postStart = [], preStop = [] } = container;
  const keys = [
    ...Object.entries(engine).map(
      ([name, value]) =>
        value !== undefined &&
        // The table ties each name to its own type, which a loop over names cannot see.
        (engineVerdicts[name as keyof EngineOptions] as Verdict<unknown>)(value),
    ),
    ...capAdd.map((name) => !usualCapabilities.has(name) && `cap_add: ${name}`),
    networkMode === "host" && "network_mode: host",
    deviceRequests.length > 0 && "gpus",
    postStart.some(({ privileged }) => privileged) && "post_start.privileged",
    preStop.some(({ privileged }) => privileged) && "pre_stop.privileged",
  ];
  return [...keys.flatMap((key) => (key ? `\`${key}\`` : [])), ...mounts.flatMap(reachOfMount)];
}

function reachOfMount({ kind, source, target, readOnly, delivery, driver }: MountSpec): string[] {
  if (driver !== undefined && (driver.options["device"] ?? "").startsWith("/"))
    return [`the machine's ${driver.options["device"]}`];
  if (driver !== undefined && !isConfinedDriver(driver))
    return [`the \`driver\` or \`driver_opts\` of the volume at ${target}`];
  if (kind === "volume") {
    const [start = "", ...templates] = source?.split("{{") ?? [];
    const mayBeCopy = templates.length > 0 && copiesPrefix.startsWith(start);
    return mayBeCopy || start.startsWith(copiesPrefix) ? [`the volume ${source}`] : [];
  }
  if (delivery !== undefined) return readOnly ? [] : [`the shared copy at ${target}, to write`];
  if (kind !== "bind" || (readOnly && publicPaths.has(source ?? ""))) return [];
  return [`the machine's ${source}`];
}

const tmpfsOption =
  /^(?:(?:size|nr_blocks|nr_inodes|mode|uid|gid)=\w+%?|defaults|r[ow]|(?:no)?(?:exec|suid|dev|atime|diratime|relatime|strictatime)|a?sync|noswap|inode(?:32|64)|huge=\w+|)$/;

/**
 * Whether a volume stays in the engine's own storage or in memory. Options are checked against an
 * allow-list, because a template in them is filled in later and could turn into a bind mount.
 */
function isConfinedDriver({ name, options }: NonNullable<MountSpec["driver"]>): boolean {
  const { type, device = "", o = "", size = "", ...unknown } = options;
  return (
    name === "local" &&
    Object.keys(unknown).length === 0 &&
    (type === undefined ? device === "" : type === "tmpfs" || type === "ramfs") &&
    [device, size].every((value) => /^[\w .-]*$/.test(value)) &&
    o.split(",").every((option) => tmpfsOption.test(option.trim()))
  );
}
