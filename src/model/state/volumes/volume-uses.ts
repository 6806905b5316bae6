import type { NodeId, ServiceKey } from "../../../lib/index.ts";
import { type MountSpec, mountsOf, type ServiceSpec } from "../../spec/index.ts";
import { type ClusterState, templateOf } from "../cluster-state.ts";
import type { Task } from "../task.ts";
import { placesOf } from "./needed-volumes.ts";
import { volumeName, volumeOfPlace } from "./volume-homes.ts";

export type VolumeUse = {
  readonly service: ServiceKey;
  readonly spec: ServiceSpec;
  readonly mount: MountSpec;
};

/** Whether a source may stand for this volume, whatever the templates in it are filled with. */
export function mayName(source: string, volume: string): boolean {
  const [first = "", ...others] = source.split(/\{\{.*?\}\}/);
  const last = others.pop();
  if (last === undefined) return source === volume;
  return (
    volume.startsWith(first) &&
    volume.endsWith(last) &&
    others.every((part) => volume.includes(part))
  );
}

/** Who mounts a volume, or would after a roll-back; of each service the present revision first. */
export function usesOfVolume({ services }: ClusterState, volume: string): readonly VolumeUse[] {
  return [...services].flatMap(([service, { spec, templates }]) => {
    const mount = [spec.template, ...templates.values()]
      .flatMap(mountsOf)
      .find(
        ({ kind, source = "" }) => kind === "volume" && mayName(inAnySlot(source, spec), volume),
      );
    return mount === undefined ? [] : [{ service, spec, mount }];
  });
}

/** With the service filled in, and a template left for the slot. */
function inAnySlot(source: string, spec: ServiceSpec): string {
  const slot = Number.MAX_SAFE_INTEGER;
  return volumeName(source, spec, { slot }).replaceAll(String(slot), "{{.Task.Slot}}");
}

/** The named volumes of a task, each with the source by which its service knows it. */
export function volumesOfTask(
  state: ClusterState,
  task: Task,
): readonly { readonly volume: string; readonly source: string }[] {
  const spec = state.services.get(task.service)?.spec;
  const template = templateOf(state, task);
  if (spec === undefined || template === undefined) return [];
  const where = { slot: task.slot, taskId: task.id, node: state.nodes.get(task.nodeId) };
  return mountsOf(template).flatMap(({ kind, source }) =>
    kind === "volume" && source !== undefined
      ? [{ volume: volumeName(source, spec, where), source }]
      : [],
  );
}

/** The tasks on some nodes that mount one of some volumes, running or not. */
export function tasksWithVolumes(
  state: ClusterState,
  { volumes, nodes }: { readonly volumes: readonly string[]; readonly nodes: readonly NodeId[] },
): readonly Task[] {
  return [...state.tasks.values()].filter(
    (task) =>
      nodes.includes(task.nodeId) &&
      volumesOfTask(state, task).some(({ volume }) => volumes.includes(volume)),
  );
}

/** The nodes to which replicas are tied by a volume. */
export function homesOfVolume({ volumeHomes }: ClusterState, volume: string): ReadonlySet<NodeId> {
  return new Set(
    volumeHomes
      .entries()
      .flatMap(([place, node]) => (volumeOfPlace(place) === volume ? [node] : [])),
  );
}

/** Whether a node's volume is that of a replica which its service has, or would after a roll-back. */
export function isHomeOfReplica(state: ClusterState, volume: string, node: NodeId): boolean {
  if (!homesOfVolume(state, volume).has(node)) return false;
  return usesOfVolume(state, volume).some(({ service, spec, mount }) => {
    const agreed = state.services.get(service);
    // What only an earlier revision mounts stays for a roll-back.
    if (agreed === undefined || !mountsOf(spec.template).includes(mount)) return true;
    return placesOf(state, service, agreed).some(
      (place) => place.volume === volume && state.volumeHomes.get(place.key) === node,
    );
  });
}

/** A volume of a node and all that have to move with it, as a replica needs its own on one node. */
export function volumesTiedTo(
  state: ClusterState,
  volume: string,
  node: NodeId,
): readonly string[] {
  const replicas = [...state.services].flatMap(([service, agreed]) => {
    const here = placesOf(state, service, agreed).filter(
      ({ key }) => state.volumeHomes.get(key) === node,
    );
    return [...Map.groupBy(here, (place) => place.key.slice(place.volume.length)).values()];
  });
  const tied = new Set([volume]);
  for (const name of tied) {
    const sharing = replicas.filter((places) => places.some((place) => place.volume === name));
    for (const place of sharing.flat()) tied.add(place.volume);
  }
  return [...tied];
}

/** What a report tells of at the most. */
export const maxSoughtVolumes = 200;
export const maxSoughtNameLength = 255;

/** The external volumes of which every node says whether it has them. */
export function soughtVolumes(state: ClusterState): readonly string[] {
  const names = [...state.services].flatMap(([key, service]) => {
    const sources = Object.entries(service.spec.volumes ?? {}).filter(
      ([, care]) => care.isExternal,
    );
    return sources.flatMap(([source]) =>
      source.includes("{{")
        ? placesOf(state, key, service).flatMap(({ volume }) =>
            mayName(source, volume) ? [volume] : [],
          )
        : [source],
    );
  });
  return [...new Set(names)]
    .filter((name) => name.length <= maxSoughtNameLength && !name.includes("{{"))
    .slice(-maxSoughtVolumes);
}
