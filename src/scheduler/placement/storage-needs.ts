import type { NodeId } from "../../lib/index.ts";
import { mountsOf, type ServiceSpec, type TaskTemplate } from "../../model/spec/index.ts";
import {
  describeLoss,
  expandVolumeName,
  findLocation,
  hostPathsOf,
  isSharedWith,
  mayMatchVolume,
  requiredLocations,
  type StorageLocation,
  type StorageMount,
  serviceKeyOf,
  storageMounts,
} from "../../model/state/index.ts";
import type { Facts } from "../facts.ts";
import type { NodeUsages } from "./node-usage.ts";
import type { PlacementRequest } from "./placement-request.ts";
import { previousWriters } from "./previous-writers.ts";
import { sharersOf } from "./shared-volumes.ts";
import { dataOn, findPath, findVolume, probeOf, type StorageNeed } from "./storage-search.ts";
import { volumeSourceNeeds } from "./volume-sources.ts";

/** The restrictions that storage puts on the node of a task. All mounts are judged together. */
export function storageNeeds(
  facts: Facts,
  usages: NodeUsages,
  request: PlacementRequest,
): readonly StorageNeed[] {
  const { service, template, slot, only, siblings } = request;
  const exclusions = [
    ...locks(facts, request),
    ...previousWriters(facts, usages, request),
    ...volumeSourceNeeds(facts, request),
  ];
  if (only !== undefined) {
    const losses = storageMounts(service.spec, template, slot).flatMap((mount) => {
      const location = findLocation(facts.state, mount, only);
      return location?.lost ? [recordedNeed(facts, mount, [location])] : [];
    });
    return [...exclusions, ...losses];
  }
  const own = locateMounts(facts, usages, { spec: service.spec, template, slot, siblings });
  // The first user of a volume chooses for all that share it, so it waits for their probes too.
  const isBound = own.some(({ volume }) => volume !== undefined);
  const searches = isBound ? [] : needsOfSharers(facts, usages, request).filter(({ wait }) => wait);
  return [...exclusions, ...own, ...searches];
}

/** The constraints of the services that must follow this task because they share a volume. */
export function needsOfSharers(facts: Facts, usages: NodeUsages, request: PlacementRequest) {
  const { slot, siblings } = request;
  return sharersOf(facts.state, request).flatMap((spec) =>
    locateMounts(facts, usages, { spec, template: spec.template, slot, siblings }),
  );
}

type Replica = Pick<PlacementRequest, "slot" | "siblings"> & {
  readonly spec: ServiceSpec;
  readonly template: TaskTemplate;
};

/** For each mount: its recorded location, else the one about to be claimed, else what probes found. */
export function locateMounts(facts: Facts, usages: NodeUsages, replica: Replica): StorageNeed[] {
  const { spec, template, slot } = replica;
  const mounts = storageMounts(spec, template, slot);
  const data = mounts.flatMap((mount) => {
    const locations = requiredLocations(facts.state, mount, (id) => facts.nodes.get(id)?.report);
    if (locations.length > 0) return [recordedNeed(facts, mount, locations)];
    const claimant = usages.claimantOf(mount);
    if (claimant !== undefined) return [dataOn(facts, mount.name, [claimant])];
    if (mount.kind === "path")
      return findPath(facts, replica, { name: mount.name, mount: mount.spec, data: mount });
    return mount.kind === "image" || mount.isRoaming ? [] : findVolume(facts, replica, mount);
  });
  const system = hostPathsOf(spec, template, slot)
    .filter(({ name }) => !mounts.some((mount) => mount.name === name))
    .flatMap((path) => findPath(facts, replica, path));
  return [...data, ...system];
}

function recordedNeed(
  facts: Facts,
  { name, kind }: StorageMount,
  locations: readonly StorageLocation[],
): StorageNeed {
  const nodesOf = (location: StorageLocation): NodeId[] => {
    const others = (kind === "path" ? facts.nodesInOrder : [])
      .filter((each) => isSharedWith(facts.state, name, location, probeOf(each, name)?.shareId))
      .map(({ node }) => node.id)
      .filter((id) => id !== location.nodeId);
    return location.lost ? others : [location.nodeId, ...others];
  };
  const nodes = [...new Set(locations.flatMap(nodesOf))];
  const [first] = locations;
  if (nodes.length > 0 || first === undefined) return dataOn(facts, name, nodes);
  return { nodes, volume: name, why: describeLoss(facts.state, name, first), decision: "lost" };
}

function locks({ state }: Facts, { service, template, slot }: PlacementRequest): StorageNeed[] {
  return (state.volumeLocks ?? []).flatMap(({ volumes, nodes, purpose }) => {
    const sources = mountsOf(template).flatMap(({ kind, source = "" }) =>
      kind === "volume" ? [expandVolumeName(source, service.spec, { slot })] : [],
    );
    const volume = volumes.find(
      (name) =>
        name === serviceKeyOf(service.spec) ||
        sources.some((source) => mayMatchVolume(source, name)),
    );
    if (volume === undefined) return [];
    // A volume that has no location yet may get it from this lock, so no node may start it empty.
    const isUnplaced = state.storage?.get(volume)?.locations.length === 0;
    const others = [...state.nodes.keys()].filter((node) => !isUnplaced && !nodes.includes(node));
    return [{ nodes: others, why: `the volume ${volume} is being ${purpose}` }];
  });
}
