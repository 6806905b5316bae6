import type { EngineOptions } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import { type FileContext, readReferencedFile } from "../../load/referenced-file.ts";
import type { PositionedText, Section } from "../../load/section.ts";
import { cgroupModes, ipcModes } from "../../schema/container-keys.ts";
import { excerpt } from "../../schema/tree.ts";
import {
  compileBlockRates,
  compileBlockWeights,
  compileDevices,
  compileExtraHosts,
  compileLogging,
  compilePidsLimit,
  compileSwap,
  compileUlimits,
} from "./compile-engine-parts.ts";

/** Compiles the keys that are passed through to the container engine. Undefined if none is set. */
export function compileEngine(
  service: Section,
  context: FileContext & { readonly deploy: Section | undefined },
): EngineOptions | undefined {
  const { diagnostics } = context;
  const blkio = service.child("blkio_config");
  const options: { [Key in keyof EngineOptions]: EngineOptions[Key] | undefined } = {
    domainName: service.text("domainname"),
    dnsServers: compileDnsServers(service, diagnostics),
    dnsOptions: readList(service, "dns_opt"),
    dnsSearch: readList(service, "dns_search"),
    extraHosts: compileExtraHosts(service, diagnostics),
    groups: readList(service, "group_add")?.sort(),
    ulimits: compileUlimits(service, diagnostics),
    umask: compileUmask(service),
    sysctls: readMap(service, "sysctls"),
    devices: compileDevices(service, diagnostics),
    deviceRules: readList(service, "device_cgroup_rules"),
    privileged: service.boolean("privileged") || undefined,
    securityOptions: compileSecurityOptions(service, context),
    shmBytes: service.bytes("shm_size"),
    tty: service.boolean("tty") || undefined,
    openStdin: service.boolean("stdin_open") || undefined,
    ipc: readSharedNamespace(service, "ipc") ?? service.choice("ipc", ipcModes),
    pid: readSharedNamespace(service, "pid") ?? service.choice("pid", ["host"]),
    uts: service.choice("uts", ["host"]),
    userNamespace: service.choice("userns_mode", ["host"]),
    cgroupNamespace: service.choice("cgroup", cgroupModes),
    cgroupParent: service.text("cgroup_parent"),
    ociRuntime: service.text("runtime"),
    ...cpuOptions(service, diagnostics),
    memorySwapBytes: compileSwap(service),
    memorySwappiness: service.integer("mem_swappiness"),
    oomKillDisable: service.boolean("oom_kill_disable") || undefined,
    oomScoreAdjustment: service.integer("oom_score_adj"),
    pidsLimit: compilePidsLimit(service, context),
    blockWeight: blkio?.integer("weight"),
    blockWeights: compileBlockWeights(blkio, diagnostics),
    blockReadBytes: compileBlockRates(blkio, "device_read_bps", diagnostics),
    blockWriteBytes: compileBlockRates(blkio, "device_write_bps", diagnostics),
    blockReads: compileBlockRates(blkio, "device_read_iops", diagnostics),
    blockWrites: compileBlockRates(blkio, "device_write_iops", diagnostics),
    logging: compileLogging(service),
    storageOptions: readMap(service, "storage_opt"),
  };
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  return given.length === 0 ? undefined : (Object.fromEntries(given) as EngineOptions);
}

function cpuOptions(service: Section, diagnostics: Diagnostics) {
  for (const key of ["cpu_period", "cpu_quota"]) {
    if (!service.has(key) || !service.has("cpus")) continue;
    const message = `\`${key}\` and \`cpus\` cannot both be set`;
    diagnostics.problem(service.positionOf(key), message, "keep `cpus`");
  }
  const cpuSet = service.text("cpuset");
  if (cpuSet !== undefined && !/^\d+(?:-\d+)?(?:,\d+(?:-\d+)?)*$/.test(cpuSet)) {
    service.reject("cpuset", "CPUs such as `0-3` or `0,1`");
  }
  return {
    cpuShares: service.integer("cpu_shares"),
    cpuPeriodMicros: service.integer("cpu_period"),
    cpuQuotaMicros: service.integer("cpu_quota"),
    cpuRealtimePeriodMicros: service.integer("cpu_rt_period"),
    cpuRealtimeRuntimeMicros: service.integer("cpu_rt_runtime"),
    cpuSet,
  };
}

/** As in Compose, a number without a leading zero is decimal, also in quotes. */
function compileUmask(service: Section): number | undefined {
  const tree = service.tree("umask");
  if (tree?.kind === "scalar" && tree.type === "null") return undefined;
  const text = service.text("umask");
  if (text === undefined) return undefined;
  const octal = /^0o?([0-7]+)$/i.exec(text)?.[1];
  const umask = octal === undefined ? Number(text) : Number.parseInt(octal, 8);
  const isNumber = octal !== undefined || /^(?:0|[1-9]\d*)$/.test(text);
  if (!isNumber || umask > 0o7777) {
    service.reject("umask", "an octal number such as `0027`");
    return undefined;
  }
  if (/^(?:22|27|77)$/.test(text)) {
    const message = `\`umask: ${text}\` is decimal, and means 0${umask.toString(8)}`;
    service.diagnostics.notice(service.positionOf("umask"), message, `write \`0${text}\``);
  }
  return umask;
}

function compileDnsServers(service: Section, diagnostics: Diagnostics): string[] | undefined {
  for (const { text, position } of service.texts("dns")) {
    if (/^(?:\d{1,3}(?:\.\d{1,3}){3}|[0-9a-f:.]*:[0-9a-f:.]*)$/i.test(text)) continue;
    const message = `\`${excerpt(text)}\` is not the address of a DNS server`;
    diagnostics.problem(position, message, "write an address such as `9.9.9.9`");
  }
  return readList(service, "dns");
}

/** Reads `service:NAME`, which joins the PID or IPC namespace of the pod's main container. */
function readSharedNamespace(service: Section, key: "pid" | "ipc"): string | undefined {
  const tree = service.tree(key);
  const isPodMember = tree?.kind === "scalar" && tree.text === service.text("network_mode");
  return isPodMember && tree.text.startsWith("service:") ? tree.text : undefined;
}

function readList(service: Section, key: string): string[] | undefined {
  const texts = service.texts(key).map(({ text }) => text);
  return texts.length === 0 ? undefined : [...new Set(texts)];
}

function readMap(service: Section, key: string): Record<string, string> | undefined {
  const pairs = [...service.pairs(key)].map(([name, { text }]) => [name, text ?? ""] as const);
  return pairs.length === 0 ? undefined : Object.fromEntries(pairs.sort(byName));
}

function byName(left: readonly [string, string], right: readonly [string, string]): number {
  return left[0] < right[0] ? -1 : 1;
}

/** Compiles `security_opt`, sorted so that its order does not change the spec. */
function compileSecurityOptions(service: Section, context: FileContext): string[] | undefined {
  const options = service
    .texts("security_opt")
    .flatMap((item) => inlineSeccompProfile(item, context) ?? []);
  return options.length === 0 ? undefined : [...new Set(options)].sort();
}

/** The engine expects the content of a seccomp profile, not its path. */
function inlineSeccompProfile(
  { text, position }: PositionedText,
  context: FileContext,
): string | undefined {
  const path = /^seccomp[=:](?!(?:unconfined|builtin)$|\{)(.*)/.exec(text)?.[1];
  if (path === undefined) return text;
  const file = readReferencedFile({ path, position }, context);
  try {
    return file && `seccomp=${JSON.stringify(JSON.parse(file.text.trim()))}`;
  } catch {
    context.diagnostics.problem(
      position,
      `the seccomp profile \`${file?.name}\` is not valid JSON`,
      "correct its syntax, or name another file",
    );
    return undefined;
  }
}
