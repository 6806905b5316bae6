// Finds the ways in which a container reaches the files of its host.

import { serviceKey } from "../../../lib/index.ts";
import { groupIndex } from "../../../lib/map-index.ts";
import { isConfinedDriver, isPlainVolume, isPublicMount } from "../../spec/confinement.ts";
import {
  type MountSpec,
  mountsOf,
  type ServiceSpec,
  type TaskTemplate,
  volumeSourcesOf,
} from "../../spec/index.ts";
import { bindSourceOf, storageKind } from "../../spec/storage/volume-drivers.ts";
import { resolveTemplatedName } from "../../spec/templates/resolve-name.ts";
import { claimNameOf } from "../claims/claim-mounts.ts";
import { boundVolumeOf, findClaim, maxClaimsPerSet } from "../claims/claims.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { desiredReplicas } from "../scaling.ts";
import { overlaps } from "./overlap.ts";

/** Returns noun phrases, such as `the host path /etc`. */
export function findHostMounts(
  state: ClusterState,
  spec: ServiceSpec,
  container: TaskTemplate,
): readonly string[] {
  const found = container.mounts.flatMap((mount) => resolveMount(state, spec, mount));
  // The loop also visits the sources that it adds.
  const sources = new Set(container.volumeSources?.map(({ service }) => service));
  for (const name of sources) {
    const source = state.services.get(serviceKey(spec.namespace, name))?.spec;
    if (source === undefined) continue;
    for (const { service } of volumeSourcesOf(source.template)) sources.add(service);
    for (const mount of mountsOf(source.template))
      found.push(...resolveMount(state, source, mount).map((path) => `${path} of ${name}`));
  }
  return [...new Set(found)];
}

/** Judges a mount by its own settings. File servers and synced files are not the host's. */
export function describeHostMount(mount: MountSpec): string | undefined {
  const { kind, source = mount.target, delivery, driver } = mount;
  if (kind === "bind" && (delivery !== undefined || isPublicMount(mount))) return undefined;
  const path = bindSourceOf(mount);
  if (path !== undefined) return `the host path ${path}`;
  if (driver === undefined || isConfinedDriver(driver)) return undefined;
  const isRemote =
    driver.name === "local"
      ? storageKind(driver) === "server"
      : !Object.values(driver.options).some((value) => value.startsWith("/"));
  // A template could turn these into the settings of a bind mount.
  const isTemplated = [driver.name, driver.options["o"]].some((text) => text?.includes("{{"));
  return isRemote && !isTemplated
    ? undefined
    : `the volume ${source} with driver options for the host's files`;
}

const hostVolumes = groupIndex(
  ({ spec }: Service) =>
    mountsOf(spec.template).flatMap((mount) =>
      mount.kind === "volume" && mount.source && describeHostMount(mount)
        ? resolveTemplatedName(mount.source, spec)
        : [],
    ),
  (a, b) => a.version - b.version,
);

function resolveMount(state: ClusterState, spec: ServiceSpec, mount: MountSpec): string[] {
  if (mount.kind === "claim") return resolveClaim(state, spec, mount);
  const direct = describeHostMount(mount);
  if (direct !== undefined) return [direct];
  if (mount.kind !== "volume" || mount.source === undefined) return [];
  const name = resolveTemplatedName(mount.source, spec);
  return mayBeHostVolume(state, name) ? [`the volume ${name}, which may be a host path`] : [];
}

/** An engine mounts whatever has the name, whichever service has defined it. */
function mayBeHostVolume({ services }: ClusterState, name: string): boolean {
  const own = { kind: "volume", name } as const;
  return (
    !isPlainVolume(name) ||
    hostVolumes(services)
      .keys()
      .map((each) => ({ ...own, name: each }))
      .some((other) => overlaps(own, other) || overlaps(other, own))
  );
}

function resolveClaim(state: ClusterState, spec: ServiceSpec, mount: MountSpec): string[] {
  const service = state.services.get(serviceKey(spec.namespace, spec.name));
  const slots = mount.isPerSlot && service ? Math.max(1, desiredReplicas(service)) : 1;
  return Array.from({ length: Math.min(slots, maxClaimsPerSet) }).flatMap((_, i) => {
    const claim = findClaim(state, spec.namespace, claimNameOf(mount, spec.template, i + 1));
    const volume = claim && boundVolumeOf(state, claim);
    const path = volume && describeHostMount({ ...volume.record.mount, target: mount.target });
    return path ? `${path} through the claim ${claim.name}` : [];
  });
}
