// Decides which anonymous volumes a new container mounts.

import type { Abortable } from "../../../../../lib/index.ts";
import { containerLabels } from "../../../container-labels.ts";
import type { ContainerRequest } from "../../../container-runtime.ts";
import { RuntimeError } from "../../../errors.ts";
import type { DockerNodeSettings } from "../containers/docker-create.ts";
import type { OwnedDockerContainers } from "../containers/docker-lifecycle.ts";
import type { DockerEngine } from "../docker-engine.ts";
import type { DockerImages } from "../images/docker-images.ts";
import {
  type AnonymousVolume,
  deriveAnonymousVolume,
  listAnonymousTargets,
  normalizeMountPath,
  type RetainedVolumes,
} from "./anonymous-volumes.ts";
import { keeperLabel } from "./helper-containers.ts";

type RuntimeParts = {
  readonly engine: DockerEngine;
  readonly containers: OwnedDockerContainers;
  readonly images: DockerImages;
  readonly retainedVolumes: RetainedVolumes;
  readonly settings: DockerNodeSettings;
};

/** Resolves the anonymous volumes that the container inherits or passes on to a successor. */
export async function resolveAnonymousVolumes(
  { engine, containers, images, retainedVolumes, settings }: RuntimeParts,
  request: ContainerRequest,
  { signal }: Abortable,
): Promise<readonly AnonymousVolume[]> {
  const { template, volumeOwner, volumesFrom = [], recordedVolumes = {} } = request;
  if (volumeOwner === undefined) return [];
  const declared = await images.ensure(template.image, { signal });
  if (declared.length === 0 && template.mounts.every(({ source }) => source !== undefined)) {
    return [];
  }
  const others = await Promise.all(
    volumesFrom.map(({ containerId }) => containers.inspect(containerId, { signal })),
  );
  const taken = others.flatMap((each) => each?.mounts.map(({ target }) => target) ?? []);
  const volumes: AnonymousVolume[] = [];
  for (const target of listAnonymousTargets(template.mounts, { declared, taken })) {
    const volume = deriveAnonymousVolume(request, target, settings);
    const existing = await retainedVolumes.find(volumeOwner, target);
    volumes.push({
      ...volume,
      name: recordedVolumes[normalizeMountPath(target)] ?? existing ?? volume.name,
    });
  }
  const inUse = await findVolumesInUse(engine, request, volumes, { signal });
  const busy = Object.values(recordedVolumes).find((name) => inUse.has(name));
  if (busy !== undefined) {
    throw new RuntimeError(
      "invalid_request",
      `Volume ${busy} is in use by another container. Stop that container first.`,
    );
  }
  return volumes.filter(({ name }) => !inUse.has(name));
}

/**
 * Finds the volumes that running containers use. Two programs must not unknowingly write to one
 * volume.
 */
async function findVolumesInUse(
  engine: DockerEngine,
  { labels }: ContainerRequest,
  volumes: readonly AnonymousVolume[],
  { signal }: Abortable,
): Promise<ReadonlySet<string>> {
  if (volumes.length === 0) return new Set();
  const filters = {
    volume: volumes.map(({ name }) => name),
    // Podman has no state `restarting`, and rejects it.
    status: ["running", "paused", ...((await engine.isPodman({ signal })) ? [] : ["restarting"])],
  };
  const errorPrefix = "Cannot list the containers that use the volumes";
  const users = await engine.listContainers(errorPrefix, { filters }, { signal });
  // Other services with `volumes_from` share them deliberately, and the keeper never writes.
  const { service, hasVolumeSources } = containerLabels;
  const conflicting = users
    .filter(({ Labels }) => !Labels?.[keeperLabel])
    .filter(({ Labels }) => !Labels?.[hasVolumeSources] || Labels[service] === labels[service]);
  return new Set(conflicting.flatMap(({ Mounts }) => Mounts.map(({ Name }) => Name ?? "")));
}
