/**
 * Podman's Docker-compatible API silently ignores parts of a create request. Each such part is
 * either expressed in another way here, or refused by name.
 */

import { existsSync } from "node:fs";
import type { ContainerCreateOptions, MountSettings } from "dockerode";
import type { Abortable } from "../../../../../lib/index.ts";
import { formatRequestedPorts, type TaskTemplate } from "../../../../../model/spec/index.ts";
import { containerLabels } from "../../../container-labels.ts";
import { RuntimeError } from "../../../errors.ts";
import { isAnonymousVolume, type VolumeStore } from "../../../volume-store.ts";
import type { DockerEngine } from "../docker-engine.ts";
import { inspectOmittedSettings } from "../images/podman-images.ts";

const unsupported: Readonly<Record<string, (template: TaskTemplate) => unknown>> = {
  "`runtime`": ({ engine }) => engine?.ociRuntime,
  "`domainname`": ({ engine }) => engine?.domainName,
  "`memswap_limit: -1`": ({ engine }) => engine?.memorySwapBytes === -1,
  "the `local` logging driver": ({ engine }) => engine?.logging?.driver === "local",
  "`healthcheck` without `test`": ({ imageHealthTiming }) => imageHealthTiming,
  "a GPU or device request without `driver: cdi`": ({ deviceRequests }) =>
    deviceRequests?.some(({ driver }) => driver !== "cdi"),
  "a range of host ports for one target": ({ hostPorts }) =>
    hostPorts.some((port) => formatRequestedPorts(port)?.includes("-")),
  "`recursive: readonly`": ({ mounts }) => mounts.some(({ recursive }) => recursive === "readonly"),
  "`nocopy` on an anonymous volume": ({ mounts }) =>
    mounts.some(({ source, noCopy }) => noCopy && source === undefined),
};

export async function assertPodmanSupports(
  engine: DockerEngine,
  template: TaskTemplate,
  options: Abortable,
): Promise<void> {
  const [feature] = Object.entries(unsupported).find(([, isUsedBy]) => isUsedBy(template)) ?? [];
  if (feature !== undefined) {
    throw refusal(
      `This node's engine is Podman, which does not support ${feature}`,
      "Remove it, or place the service on a node with Docker",
    );
  }
  // Podman schedules health checks with systemd timers. Without them, a task would never be ready.
  const { image, healthCheck, isHealthCheckDisabled } = template;
  if (healthCheck || isHealthCheckDisabled || existsSync("/run/systemd/system")) return;
  if (!(await inspectOmittedSettings(engine, image, options)).hasHealthCheck) return;
  throw refusal(
    "This node's engine is Podman without systemd, which cannot run the image's HEALTHCHECK",
    "Set `healthcheck.test`, which Skein runs itself",
  );
}

/** Checks and creates the sources of a request's mounts as Docker would, and adapts the request. */
export async function preparePodmanMounts(
  request: ContainerCreateOptions,
  volumes: Pick<VolumeStore, "hasPath" | "create">,
  options: Abortable,
): Promise<ContainerCreateOptions> {
  const Mounts: MountSettings[] = [];
  const Binds: string[] = [];
  for (const mount of request.HostConfig?.Mounts ?? []) {
    const { Type, Source, Target, ReadOnly, VolumeOptions, TmpfsOptions } = mount;
    // Podman would create it, and the task would start without its data.
    if (Type === "bind" && !(await volumes.hasPath(Source, options)))
      throw refusal(`The bind source ${Source} does not exist on this node`, "Create it first");
    if (Source !== "" && VolumeOptions !== undefined) {
      const { Labels: labels, DriverConfig: driver } = VolumeOptions;
      await volumes.create(
        { name: Source, driver: driver?.Name, options: driver?.Options, labels, isForeign: true },
        options,
      );
    }
    if (VolumeOptions?.NoCopy && !VolumeOptions.Subpath)
      Binds.push(`${Source}:${Target}:nocopy,${ReadOnly ? "ro" : "rw"}`);
    // Podman would take an unset mode for 0000.
    else if (TmpfsOptions)
      Mounts.push({
        ...mount,
        TmpfsOptions: { ...TmpfsOptions, Mode: TmpfsOptions.Mode || 0o1777 },
      });
    else Mounts.push(mount);
  }
  // Podman deletes an anonymous volume with any container that mounts it, even by its name.
  const borrowsVolume = request.HostConfig?.Mounts?.some(({ Source }) =>
    isAnonymousVolume({ name: Source, labels: {} }),
  );
  const Labels = {
    ...request.Labels,
    ...(borrowsVolume && { [containerLabels.borrowsVolume]: "true" }),
  };
  return { ...request, Labels, HostConfig: { ...request.HostConfig, Mounts, Binds } };
}

function refusal(summary: string, remedy: string): RuntimeError {
  return new RuntimeError("invalid_request", `${summary}. ${remedy}.`, {
    reason: "start_failed",
    details: { summary, remedy, isNodeSpecific: true },
  });
}
