// Chooses the volumes and host paths whose presence each node reports, for placement.

import type { ServiceKey } from "../../../lib/index.ts";
import { pickEntries } from "../../../lib/persistent-map.ts";
import {
  hostPathOf,
  mountsOf,
  runsPerNode,
  type ServiceSpec,
  type TaskTemplate,
} from "../../spec/index.ts";
import { claimSpecsOf } from "../claims/claim-mounts.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { servicesWithMounts } from "../service-indexes.ts";
import { tasksOf } from "../task-indexes.ts";
import { findLocation, storageOf } from "./storage.ts";
import {
  expandVolumeName,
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
    const names = namesByUrgency(state);
    return new Set([...new Set(names)].filter(canBeProbed).slice(0, maxProbes));
  });
}

function namesByUrgency(state: ClusterState): readonly string[] {
  const services = pickEntries(state.services, servicesWithMounts(state).keys()).map(
    ([key, service]) => findWantedProbes(state, key, service),
  );
  const restored = [...storageOf(state)]
    .filter(([, { kind }]) => kind === "volume" || kind === "synced")
    .filter(([, { locations }]) => locations.some(({ lost }) => lost === "restored"))
    .map(([name]) => ({ name, urgency: 1 }));
  const ranked = [...services.flatMap(({ mounts }) => mounts), ...restored];
  ranked.sort((a, b) => b.urgency - a.urgency);
  return [...ranked, ...services.flatMap(({ systemPaths }) => systemPaths)].map(({ name }) => name);
}

type RankedName = { readonly name: string; readonly urgency: number };

type WantedProbes = {
  /** All that the other fields depend on, apart from the service. */
  readonly inputs: readonly unknown[];
  readonly mounts: readonly RankedName[];
  readonly systemPaths: readonly { readonly name: string }[];
};

/** Cached, because every node asks for all services after each log entry. */
const wantedByService = new WeakMap<Service, WantedProbes>();

function findWantedProbes(state: ClusterState, key: ServiceKey, service: Service): WantedProbes {
  const { spec } = service;
  const claims = claimSpecsOf(spec.template).length > 0 && state.objects;
  const inputs = [tasksOf(state, key), state.storage, claims];
  const last = wantedByService.get(service);
  if (last?.inputs.every((input, i) => input === inputs[i])) return last;
  const wanted = {
    inputs,
    mounts: rankMounts(state, service),
    systemPaths: runsPerNode(spec.mode) ? [] : hostPathsOf(spec, spec.template, 1),
  };
  wantedByService.set(service, wanted);
  return wanted;
}

function rankMounts(state: ClusterState, { spec, runs, version }: Service): readonly RankedName[] {
  return serviceStorageMounts(state, spec).flatMap((mount) => {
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
}
