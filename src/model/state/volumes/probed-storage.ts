// Chooses the volumes and host paths whose presence each node reports, for placement.

import { pickEntries } from "../../../lib/persistent-map.ts";
import {
  hostPathOf,
  mountsOf,
  runsPerNode,
  type ServiceSpec,
  type TaskTemplate,
} from "../../spec/index.ts";
import type { ClusterState } from "../cluster-state.ts";
import { servicesWithMounts } from "../service-indexes.ts";
import { findLocation, storageOf } from "./storage.ts";
import {
  allStorageMounts,
  expandVolumeName,
  isExternalVolume,
  isLocalVolume,
  mustExistAlready,
  serviceStorageMounts,
} from "./storage-mounts.ts";

/** Limits of the probes in one node report. */
export const maxProbes = 200;
export const maxProbeNameLength = 255;

export function canBeProbed(name: string): boolean {
  return name.length <= maxProbeNameLength && !name.includes("{{");
}

/** All host paths that a replica mounts, including the system's own. */
export function hostPathsOf(spec: ServiceSpec, template: TaskTemplate, slot: number) {
  return mountsOf(template).flatMap((mount) => {
    const path = hostPathOf(mount);
    return path === undefined ? [] : [{ name: expandVolumeName(path, spec, { slot }), mount }];
  });
}

const probedByState = new WeakMap<ClusterState, ReadonlySet<string>>();

/**
 * The volumes and paths that every node looks for and lists in its report. Storage that awaits its
 * first location comes first, newest service first, so a list longer than the limit still advances.
 */
export function listStorageToProbe(state: ClusterState): ReadonlySet<string> {
  return probedByState.getOrInsertComputed(state, () => {
    const names = state.storage === undefined ? externalVolumes(state) : namesByUrgency(state);
    return new Set([...new Set(names)].filter(canBeProbed).slice(0, maxProbes));
  });
}

/** Before cluster version 7, nodes probe only external volumes. */
function externalVolumes(state: ClusterState): readonly string[] {
  return allStorageMounts(state)
    .flatMap(({ name, service, spec: mount }) => {
      const spec = state.services.get(service)?.spec;
      const names = [name, mount?.source ?? name];
      return spec ? names.filter((each) => isExternalVolume(spec, each)) : [];
    })
    .reverse();
}

function namesByUrgency(state: ClusterState): readonly string[] {
  const services = pickEntries(state.services, servicesWithMounts(state).keys()).map(
    ([, service]) => service,
  );
  const mounts = services
    .flatMap(({ spec }) => serviceStorageMounts(state, spec))
    .flatMap((mount) => {
      const service = state.services.get(mount.service);
      if (service === undefined) return [];
      const { spec, runs, version } = service;
      const mustExist = mustExistAlready(spec, mount);
      if (runsPerNode(spec.mode) && !mount.binding)
        return mustExist ? [{ name: mount.name, urgency: 0 }] : [];
      const isActive = runs?.some((run) => run.state === "active") ?? !spec.isStopped;
      const isLocated = findLocation(state, mount) !== undefined;
      const isWrittenPath = mount.kind === "path" && mount.isWritten && !mount.isShared;
      const isAwaited = !isLocated && (isWrittenPath || (isLocalVolume(mount) && !mount.isRoaming));
      const isUseful = mount.kind === "path" || (!isLocated && mustExist);
      if (!isAwaited && !isUseful) return [];
      return [{ name: mount.name, urgency: isAwaited && isActive ? version : 0 }];
    });
  const restored = [...storageOf(state)]
    .filter(([, { kind }]) => kind === "volume" || kind === "synced")
    .filter(([, { locations }]) => locations.some(({ lost }) => lost === "restored"))
    .map(([name]) => ({ name, urgency: 1 }));
  const systemPaths = services
    .filter(({ spec }) => !runsPerNode(spec.mode))
    .flatMap(({ spec }) => hostPathsOf(spec, spec.template, 1));
  const ranked = [...mounts, ...restored].sort((a, b) => b.urgency - a.urgency);
  return [...ranked, ...systemPaths].map(({ name }) => name);
}
