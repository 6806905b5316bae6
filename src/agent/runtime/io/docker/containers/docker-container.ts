// Converts Docker's inspect and list responses to `Container`.

import type { ContainerInfo } from "dockerode";
import { z } from "zod";
import { taskId } from "../../../../../lib/index.ts";
import { containerLabels, withRestartsFromName } from "../../../container-labels.ts";
import type { Container } from "../../../container-runtime.ts";
import { isSandboxed } from "../../../sandbox.ts";

const checkSchema = z.object({
  ExitCode: z.number().int(),
  Output: z.string(),
  Start: z.string().default(""),
  End: z.string().default(""),
});

/** The fields that Skein reads. Podman omits some of them. */
const inspectionSchema = z.object({
  Id: z.string(),
  Name: z.string().default(""),
  HostsPath: z.string().default(""),
  State: z.object({
    Status: z.string(),
    Pid: z.number().int().default(0),
    ExitCode: z.number().int().default(0),
    OOMKilled: z.boolean().default(false),
    Error: z.string().default(""),
    StartedAt: z.string().default(""),
    FinishedAt: z.string().default(""),
    Health: z.object({ Status: z.string(), Log: z.array(checkSchema).nullish() }).nullish(),
  }),
  Config: z.object({
    Labels: z.record(z.string(), z.string()).nullish(),
    Hostname: z.string().default(""),
    ExposedPorts: z.record(z.string(), z.unknown()).nullish(),
    StopSignal: z.string().optional(),
    Tty: z.boolean().default(false),
    NetworkDisabled: z.boolean().default(false),
  }),
  Mounts: z
    .array(z.object({ Type: z.string(), Name: z.string().default(""), Destination: z.string() }))
    .nullish(),
  HostConfig: z.object({ NetworkMode: z.string().default(""), Runtime: z.string().default("") }),
  NetworkSettings: z.object({
    Networks: z.record(z.string(), z.object({ IPAddress: z.string().optional() })).nullish(),
    Ports: z
      .record(
        z.string(),
        z.array(z.object({ HostIp: z.string().optional(), HostPort: z.string() })).nullish(),
      )
      .nullish(),
  }),
});

type Inspection = z.infer<typeof inspectionSchema>;

export type InspectedContainer = {
  readonly container: Container;
  /** The container's name in the engine. */
  readonly name: string;
  /** Whether its removal is in progress or has failed. */
  readonly isBeingRemoved: boolean;
  /** False after a failed start, or once it has lost its network. */
  readonly isRestartable: boolean;
  /**
   * The pid of its init process in the engine's namespace. Undefined if it is stopped or has its
   * own kernel.
   */
  readonly enginePid: number | undefined;
  /** The file on the host that is its `/etc/hosts`. */
  readonly hostsPath: string;
  readonly stopSignal: string | undefined;
  readonly tty: boolean;
  readonly mounts: readonly ContainerMount[];
  /** When the engine last ran the image's health check. */
  readonly lastCheck: { readonly startMs: number; readonly endMs: number } | undefined;
};

export type ContainerMount = {
  readonly target: string;
  /** The volume's name, if it is anonymous. */
  readonly anonymousVolume?: string;
};

/** Parses an inspect response. Returns undefined for a container that Skein did not create. */
export function parseContainerInspection(inspected: unknown): InspectedContainer | undefined {
  const inspection = inspectionSchema.parse(inspected);
  const name = inspection.Name.replace(/^\//, "");
  const labels = withRestartsFromName(name, inspection.Config.Labels ?? {});
  const task = labels[containerLabels.taskId];
  if (task === undefined) return undefined;
  const mounts = (inspection.Mounts ?? []).map(parseMount);
  const holdsVolumes =
    labels[containerLabels.holdsVolumes] !== undefined ||
    mounts.some(({ anonymousVolume }) => anonymousVolume !== undefined);
  const state = parseState(inspection.State, labels);
  const isRunning = state.kind === "running";
  const imageHealth = isRunning ? parseImageHealth(inspection.State) : undefined;
  const network = isRunning ? parseNetwork(inspection, labels) : undefined;
  const lacksNetwork = hasLostNetwork(inspection);
  const container = {
    id: inspection.Id,
    taskId: taskId(task),
    labels,
    state,
    ...(imageHealth !== undefined && { imageHealth }),
    endpoints: isRunning ? parseEndpoints(inspection, labels) : [],
    hostPorts: isRunning ? parseHostPorts(inspection) : [],
    ...(network !== undefined && { network }),
    ...(isRunning && lacksNetwork && { lacksNetwork }),
    ...(holdsVolumes && { holdsVolumes }),
  };
  const { StopSignal: stopSignal, Tty: tty } = inspection.Config;
  const isBeingRemoved = ["removing", "dead"].includes(inspection.State.Status);
  const hasHostProcess = isRunning && !hasOwnKernel(inspection.HostConfig.Runtime);
  const enginePid = hasHostProcess ? inspection.State.Pid : undefined;
  const hostsPath = inspection.HostsPath;
  // The engine keeps the error of a failed start until the next start succeeds.
  const isRestartable = inspection.State.Error === "" && !lacksNetwork;
  const check = inspection.State.Health?.Log?.at(-1);
  return {
    container,
    name,
    isBeingRemoved,
    isRestartable,
    enginePid,
    hostsPath,
    stopSignal,
    tty,
    mounts,
    lastCheck: check && { startMs: parseTimestamp(check.Start), endMs: parseTimestamp(check.End) },
  };
}

/** The modes in which a container is attached to none of the engine's networks. */
const unattachedModes = /^(?:host|none|private|(?:container|ns):.*|(?:pasta|slirp4netns)(?::.*)?)$/;

/**
 * If a start fails while Docker 29 sets up the network, it drops that network from the container's
 * record, and later starts succeed without it. `docker network disconnect` has the same effect.
 */
function hasLostNetwork({ Config, HostConfig, NetworkSettings }: Inspection): boolean {
  // Docker sets `NetworkDisabled` if its default bridge is turned off.
  if (Config.NetworkDisabled || unattachedModes.test(HostConfig.NetworkMode)) return false;
  return Object.keys(NetworkSettings.Networks ?? {}).length === 0;
}

/** Whether an OCI runtime hides its containers' processes and network from the host. */
export function hasOwnKernel(ociRuntime: string): boolean {
  return /runsc|gvisor|kata/.test(ociRuntime);
}

/** Engines name anonymous volumes with 64 hex digits. */
function parseMount({
  Type,
  Name,
  Destination: target,
}: NonNullable<Inspection["Mounts"]>[number]): ContainerMount {
  const isAnonymous = Type === "volume" && /^[0-9a-f]{64}$/.test(Name);
  return isAnonymous ? { target, anonymousVolume: Name } : { target };
}

/**
 * Converts the list entry of a container that has not started, and returns undefined for others.
 * Inspecting it would block until its start completes.
 */
export function parseCreatedContainer({ Id, State, Labels }: ContainerInfo): Container | undefined {
  const task = Labels[containerLabels.taskId];
  if (State !== "created" || task === undefined) return undefined;
  const state = { kind: "created" } as const;
  return { id: Id, taskId: taskId(task), labels: Labels, state, endpoints: [], hostPorts: [] };
}

function parseState(state: Inspection["State"], labels: Container["labels"]): Container["state"] {
  // It never ran, so the reported exit code 0 is meaningless.
  if (state.Status === "removing" && parseTimestamp(state.StartedAt) === 0)
    return { kind: "created" };
  switch (state.Status) {
    case "created":
    case "configured": // Podman's term.
    case "initialized":
      return { kind: "created" };
    case "paused":
      return { kind: "running", startedAtMs: parseTimestamp(state.StartedAt), isPaused: true };
    case "running":
    case "restarting":
    case "stopping":
      return { kind: "running", startedAtMs: parseTimestamp(state.StartedAt) };
    default:
      return {
        kind: "exited",
        exitCode: state.ExitCode,
        ...(isSandboxed({ labels }) && { startedAtMs: parseTimestamp(state.StartedAt) }),
        finishedAtMs: parseTimestamp(state.FinishedAt),
        isOomKilled: state.OOMKilled,
        ...(isKilledEarly(state) && { isKilledEarly: true }),
        error: state.Error,
      };
  }
}

/**
 * The engine starts watching for OOM events only once a container runs, so it can miss a kill this
 * early.
 */
const earlyKillMs = 250;

function isKilledEarly({
  ExitCode,
  OOMKilled,
  StartedAt,
  FinishedAt,
}: Inspection["State"]): boolean {
  return (
    ExitCode === 137 &&
    !OOMKilled &&
    parseTimestamp(FinishedAt) - parseTimestamp(StartedAt) < earlyKillMs
  );
}

function parseImageHealth({ Health }: Inspection["State"]): Container["imageHealth"] {
  const last = Health?.Log?.at(-1);
  const result =
    last === undefined || last.ExitCode === 0
      ? { message: "" }
      : describeFailedCheck(last.ExitCode, last.Output);
  switch (Health?.Status) {
    case "starting":
    case "healthy":
    case "unhealthy":
      return { status: Health.Status, ...result };
    default: // `none`, or absent.
      return undefined;
  }
}

function describeFailedCheck(exitCode: number, rawOutput: string) {
  const output = rawOutput.replace(/\s+/g, " ").trim();
  const message = `The health check of the image ended with exit code ${exitCode}. ${output}`;
  return { message: message.trim(), details: { exitCode }, output };
}

/** Parses an engine timestamp, truncated to milliseconds. */
function parseTimestamp(timestamp: string): number {
  const timeMs = Date.parse(timestamp);
  // The engine uses the year 1 for an unset time.
  return Number.isNaN(timeMs) || timeMs < 0 ? 0 : timeMs;
}

function parseEndpoints(
  inspection: Inspection,
  labels: Readonly<Record<string, string>>,
): Container["endpoints"] {
  const address = findAddress(inspection);
  if (address === undefined) return [];
  return parseExposedPorts(labels).map((port) => ({ target: port, address, port }));
}

function parseExposedPorts(labels: Container["labels"]): readonly number[] {
  return (labels[containerLabels.exposedPorts] ?? "").split(",").filter(Boolean).map(Number);
}

function parseNetwork(inspection: Inspection, labels: Container["labels"]): Container["network"] {
  const { Id, Config, HostConfig } = inspection;
  const address = findAddress(inspection);
  if (address === undefined) return undefined;
  const declared = (protocol: string) => {
    const keys = Object.keys(Config.ExposedPorts ?? {}).filter((key) => key.endsWith(protocol));
    const ports = [...parseExposedPorts(labels), ...keys.map((key) => Number.parseInt(key, 10))];
    return [...new Set(ports)].filter((port) => port >= 1 && port <= 65_535);
  };
  return {
    ...(HostConfig.NetworkMode !== "host" && { address }),
    ...(Config.Hostname === Id.slice(0, 12) && { hostname: Config.Hostname }),
    ...(labels[containerLabels.hasNames] !== undefined && { hasNames: true }),
    ...(labels[containerLabels.address] !== undefined && { hasTaskAddress: true }),
    declared: { tcp: declared("tcp"), udp: declared("udp") },
  };
}

function findAddress({ HostConfig, NetworkSettings }: Inspection): string | undefined {
  if (HostConfig.NetworkMode === "host") return "127.0.0.1";
  if (sharesNetwork(HostConfig)) return undefined;
  const networks = NetworkSettings.Networks ?? {};
  const primary = networks[HostConfig.NetworkMode] ?? networks["bridge"];
  if (primary?.IPAddress) return primary.IPAddress;
  return Object.values(networks).find((network) => network.IPAddress)?.IPAddress;
}

/** For such a container, Podman reports the address and ports of the network's owner. */
function sharesNetwork({ NetworkMode }: Inspection["HostConfig"]): boolean {
  return NetworkMode.startsWith("container:");
}

function parseHostPorts({ HostConfig, NetworkSettings }: Inspection): Container["hostPorts"] {
  if (sharesNetwork(HostConfig)) return [];
  const published: Container["hostPorts"][number][] = [];
  for (const [key, bindings] of Object.entries(NetworkSettings.Ports ?? {})) {
    const [target = "", protocol] = key.split("/");
    // IPv4 and IPv6 are two bindings of one port.
    const byPort = Map.groupBy(bindings ?? [], ({ HostPort }) => Number(HostPort));
    for (const [hostPort, [{ HostIp: address = "" } = {}]] of byPort) {
      const needsAddress = byPort.size > 1 && !["", "0.0.0.0", "::"].includes(address);
      published.push({
        target: Number(target),
        hostPort,
        protocol: protocol === "udp" ? "udp" : "tcp",
        ...(needsAddress && { address }),
      });
    }
  }
  return published.toSorted((a, b) => a.target - b.target || a.hostPort - b.hostPort);
}
