// Translates a `ContainerRequest` into the body of Docker's create request.

import type { ContainerCreateOptions } from "dockerode";
import type { NodeId } from "../../../../../lib/index.ts";
import type { TaskTemplate } from "../../../../../model/spec/index.ts";
import { formatRequestedPorts } from "../../../../../model/spec/index.ts";
import { containerLabels, mergeContainerLabels } from "../../../container-labels.ts";
import type { ContainerRequest, ContainerRuntime } from "../../../container-runtime.ts";
import { discoveryEnvironment } from "../../../discovery-settings.ts";
import { buildDnsSettings } from "../container-dns.ts";
import { type LogLimits, withLogLimits } from "../streams/docker-log-limits.ts";
import type { AnonymousVolume } from "../volumes/anonymous-volumes.ts";
import { buildMountSettings, buildTmpfsSettings } from "../volumes/docker-mounts.ts";
import { buildDeviceRequests } from "./docker-devices.ts";
import { buildContainerConfig, buildHostConfig } from "./docker-engine-options.ts";

export type DockerNodeSettings = {
  readonly nodeId: NodeId;
  readonly clusterId: string;
  /** The engine network that containers attach to. */
  readonly network: string;
  /** The address on which host-mode ports are bound. */
  readonly hostAddress: string;
  /** The location of this daemon's data directory, if known. */
  readonly dataLocation?: string | undefined;
  readonly dns?: ContainerRuntime["dns"];
};

/** Builds the create request. The template already has all defaults applied. */
export function buildCreateOptions(
  request: ContainerRequest,
  settings: DockerNodeSettings,
  {
    anonymousVolumes = [],
    logLimits = {},
  }: {
    readonly anonymousVolumes?: readonly AnonymousVolume[];
    /** Rotation settings for logs that would otherwise be unbounded. */
    readonly logLimits?: LogLimits;
  } = {},
): ContainerCreateOptions {
  const { template, labels, networkOf, volumesFrom = [] } = request;
  const network = template.networkMode ?? settings.network;
  const dns = buildDnsSettings(request, network, settings.dns?.get());
  const environment = { ...template.environment, ...discoveryEnvironment(request) };
  const { entrypoint, command, workingDirectory, user, stopSignal } = template;
  const hasOwnNetwork = networkOf === undefined && network !== "host";
  const hostname = hasOwnNetwork && request.pod ? request.pod.hostname : template.hostname;
  return {
    Image: template.image,
    ...(entrypoint !== undefined && { Entrypoint: [...entrypoint] }),
    ...(command !== undefined && { Cmd: [...command] }),
    ...(workingDirectory !== undefined && { WorkingDir: workingDirectory }),
    ...(user !== undefined && { User: user }),
    ...(hostname !== undefined && { Hostname: hostname }),
    ...(stopSignal !== undefined && { StopSignal: stopSignal }),
    ...buildContainerConfig(template.engine),
    // The service's health check replaces the image's, which the engine would otherwise run.
    ...((template.healthCheck !== undefined || template.isHealthCheckDisabled) && {
      Healthcheck: { Test: ["NONE"] },
    }),
    ...(template.imageHealthTiming !== undefined && {
      Healthcheck: buildHealthTiming(template.imageHealthTiming),
    }),
    // Close stdin when the attached client disconnects.
    ...((template.startsAttached ?? template.lifecycle?.closesStdin) &&
      template.engine?.openStdin && { StdinOnce: true }),
    Env: Object.entries(environment).map(([name, value]) => `${name}=${value}`),
    StopTimeout: Math.ceil(template.stopGracePeriodMs / 1000),
    // The engine rejects ports on a container that shares another's network.
    ...(networkOf === undefined && { ExposedPorts: buildExposedPorts(template) }),
    Labels: {
      ...mergeContainerLabels(template.labels, labels),
      [containerLabels.nodeId]: settings.nodeId,
      [containerLabels.clusterId]: settings.clusterId,
      ...(settings.dataLocation !== undefined && {
        [containerLabels.dataLocation]: settings.dataLocation,
      }),
      [containerLabels.exposedPorts]: template.exposedPorts.join(","),
      ...(dns && request.discovery && { [containerLabels.hasNames]: "cluster" }),
      ...(anonymousVolumes.length > 0 && { [containerLabels.holdsVolumes]: "kept" }),
    },
    HostConfig: {
      NetworkMode: networkOf === undefined ? network : `container:${networkOf}`,
      ...(networkOf === undefined &&
        template.networkMode === undefined && {
          PortBindings: buildPortBindings(template, settings.hostAddress),
        }),
      Mounts: buildMountSettings(template.mounts, anonymousVolumes),
      ...buildTmpfsSettings(template.mounts),
      ...(volumesFrom.length > 0 && {
        VolumesFrom: volumesFrom.map(
          ({ containerId, readOnly }) => `${containerId}:${readOnly ? "ro" : "rw"}`,
        ),
      }),
      // Omit rather than send false, which would override an engine that enables init by default.
      ...(template.init && { Init: true }),
      ReadonlyRootfs: template.readOnlyRoot,
      CapAdd: [...template.capAdd],
      CapDrop: [...template.capDrop],
      // The agent handles restarts, because only it knows whether the task should still run here.
      RestartPolicy: { Name: "no" },
      ...buildResourceLimits(template),
      ...buildDeviceRequests(template),
      ...buildHostConfig(template.engine),
      ...buildSharedNamespaces(request),
      ...dns,
      ...withLogLimits(template.engine?.logging, logLimits),
    },
  };
}

function buildResourceLimits({ limits, reservations }: TaskTemplate) {
  return {
    ...(limits.cpuMillis !== undefined && { NanoCpus: limits.cpuMillis * 1_000_000 }),
    ...(limits.memoryBytes !== undefined && { Memory: limits.memoryBytes }),
    ...(reservations.memoryBytes !== undefined && { MemoryReservation: reservations.memoryBytes }),
  };
}

/** `service:NAME` refers to the container whose network this one shares. */
function buildSharedNamespaces({ template: { engine }, networkOf }: ContainerRequest) {
  return {
    ...(engine?.pid?.startsWith("service:") && { PidMode: `container:${networkOf}` }),
    ...(engine?.ipc?.startsWith("service:") && { IpcMode: `container:${networkOf}` }),
  };
}

/** Includes host-mode ports, because the engine ignores the binding of an unexposed port. */
function buildExposedPorts({ exposedPorts, hostPorts }: TaskTemplate): Record<string, object> {
  const names = [
    ...exposedPorts.map((port) => `${port}/tcp`),
    ...hostPorts.map(({ target, protocol }) => `${target}/${protocol}`),
  ];
  return Object.fromEntries(names.map((name) => [name, {}]));
}

function buildPortBindings({ hostPorts }: TaskTemplate, hostAddress: string) {
  const bindings: Record<string, { HostIp: string; HostPort: string }[]> = {};
  for (const port of hostPorts) {
    const { target, protocol, address = hostAddress } = port;
    const key = `${target}/${protocol}`;
    bindings[key] ??= [];
    // An empty port or a range lets the engine choose a free port.
    bindings[key].push({ HostIp: address, HostPort: formatRequestedPorts(port) ?? "" });
  }
  return bindings;
}

const nanosecondsPerMs = 1_000_000;

/**
 * Overrides the timing of the image's health check. The engine inherits the test and any zero
 * value.
 */
function buildHealthTiming(timing: NonNullable<TaskTemplate["imageHealthTiming"]>): object {
  const { intervalMs = 0, timeoutMs = 0, startPeriodMs = 0, retries = 0 } = timing;
  return {
    Interval: intervalMs * nanosecondsPerMs,
    Timeout: timeoutMs * nanosecondsPerMs,
    StartPeriod: startPeriodMs * nanosecondsPerMs,
    Retries: retries,
  };
}
