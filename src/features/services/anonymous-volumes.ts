// Warns of, or refuses, settings with which a service loses its anonymous volumes.

import { keepsAnonymousVolumes, mountsOf, type ServiceSpec } from "../../model/spec/index.ts";
import {
  type ClusterState,
  describeData,
  locationNodeName,
  serviceKeyOf,
  storageOf,
} from "../../model/state/index.ts";
import { listBoundSlots } from "../../model/state/volumes/storage-mounts.ts";
import type { Finding } from "./review/finding.ts";

/** Warns of recorded anonymous volumes that `spec` treats as scratch space. */
export function unboundDataNotices(state: ClusterState, spec: ServiceSpec): string[] {
  if (isBound(state, spec)) return [];
  const key = serviceKeyOf(spec);
  const cause = explainScratchVolumes(spec);
  return recordedVolumes(state, spec)
    .filter(({ isDetached }) => !isDetached)
    .map(
      ({ name, target, node }) =>
        `${key} ${cause}, so it is no longer bound to its anonymous volume ${name} on ${node}: new tasks may start with an empty ${target}. To keep using the data, undo the change, or export and import it. See: skein volume ls`,
    );
}

/**
 * Returns the refusal, if `spec` turns on blue-green updates for a service that is bound to its
 * anonymous volumes. The new task would run beside the old one, and so could not inherit them.
 */
export function findBlueGreenConflict(state: ClusterState, spec: ServiceSpec): Finding | undefined {
  if (spec.update.strategy?.kind !== "blue-green") return undefined;
  const key = serviceKeyOf(spec);
  const deployed = state.services.get(key)?.spec;
  if (deployed === undefined || !isBound(state, deployed)) return undefined;
  const volume = recordedVolumes(state, spec).find(({ isDetached }) => !isDetached);
  if (volume === undefined) return undefined;
  const { target, node } = volume;
  return {
    kind: "error",
    code: "conflict",
    message: `${key} cannot change to blue-green updates: each would start it with an empty ${target}, in place of its anonymous volume on ${node}. To keep the data, stay with rolling updates. If it is only scratch space, mount a \`tmpfs\` there, or remove the service first.`,
  };
}

function isBound(state: ClusterState, spec: ServiceSpec): boolean {
  return keepsAnonymousVolumes(spec) || listBoundSlots(state, spec).length > 0;
}

function explainScratchVolumes({ template, update }: ServiceSpec): string {
  if (template.sandbox) return "is a Kubernetes workload";
  return update.strategy?.kind === "blue-green"
    ? "uses blue-green updates"
    : "may run several tasks";
}

/** Warns of anonymous volumes that a running service has lost, as when its image moved a `VOLUME`. */
export function detachedDataNotices(state: ClusterState, spec: ServiceSpec): string[] {
  const key = serviceKeyOf(spec);
  return recordedVolumes(state, spec)
    .filter(({ isDetached }) => isDetached)
    .map(
      ({ name, target, node }) =>
        `${key} no longer mounts an anonymous volume at ${target}, and leaves ${describeData(name)} behind on ${node}. A rollback to a revision that mounted it brings it back. See: skein history ${key}`,
    );
}

/** A service's anonymous volumes, without those that a declared mount replaces. */
function recordedVolumes(state: ClusterState, spec: ServiceSpec) {
  const locations = storageOf(state).get(serviceKeyOf(spec))?.locations ?? [];
  return locations.flatMap((location) =>
    (location.imageVolumes ?? [])
      .filter(({ target }) => !isCovered(spec, target))
      .map((volume) => ({ ...volume, node: locationNodeName(state, location) })),
  );
}

function isCovered({ template }: ServiceSpec, target: string): boolean {
  return mountsOf(template).some(
    (mount) => mount.target === target && (mount.source !== undefined || mount.kind === "tmpfs"),
  );
}
