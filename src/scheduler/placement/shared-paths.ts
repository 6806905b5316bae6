import type { ServiceKey } from "../../lib/index.ts";
import { selectIndex } from "../../lib/map-index.ts";
import {
  dataPaths,
  mountsOf,
  rendezvousPaths,
  runsPerNode,
  type ServiceSpec,
} from "../../model/spec/index.ts";
import {
  expandVolumeName,
  findUnmetConstraint,
  namedStorageWithoutClaims,
  type Service,
  serviceKeyOf,
} from "../../model/state/index.ts";
import type { NodeInfo, SchedulerView } from "../scheduler-view.ts";
import type { NodeUsages } from "./node-usage.ts";
import type { PlacementRequest } from "./placement-request.ts";
import { pinningVolumes } from "./shared-volumes.ts";

type Groups = ReadonlyMap<ServiceSpec, readonly ServiceSpec[]>;

type Specs = ReadonlyMap<ServiceKey, ServiceSpec>;

/** Only these services can be in a group, so changes to others keep the groups. */
const linkableSpecs = selectIndex<ServiceKey, Service, ServiceSpec>(({ spec }) =>
  isLinkable(spec) ? spec : undefined,
);
const groupsBySpecs = new WeakMap<Specs, Groups>();

function isLinkable({ mode, template }: ServiceSpec): boolean {
  return !runsPerNode(mode) && mountsOf(template).length + rendezvousPaths(template).length > 0;
}

/**
 * Scores a node's affinity by host paths: services that exchange files through a directory should
 * share a node, and a successor should get its predecessor's directory. This is only a preference,
 * since the directory may be a network mount that all nodes have.
 */
export function pathAffinity(
  { state }: SchedulerView,
  usages: NodeUsages,
  { service, slot, siblings }: PlacementRequest,
): (node: NodeInfo) => number {
  if (!isLinkable(service.spec)) return () => 0;
  const group = groupsBySpecs
    .getOrInsertComputed(linkableSpecs(state.services), groupServices)
    .get(service.spec);
  if (group === undefined) return () => 0;
  const members = group.filter(({ mode }) => slot <= ("replicas" in mode ? mode.replicas : 1));
  const byNode = Map.groupBy(members, (spec) => {
    const [volume] = pinningVolumes(spec, slot);
    return (volume && usages.locationOf(volume)) ?? usages.lastNodeOf(serviceKeyOf(spec), slot);
  });
  const unplaced = byNode.get(undefined) ?? [];
  return (candidate) => {
    const { id } = candidate.node;
    // Replicas still spread.
    if (siblings.get(id)) return 0;
    const mayFollow = unplaced.filter((spec) => findUnmetConstraint(spec, candidate) === undefined);
    return (byNode.get(id)?.length ?? 0) + mayFollow.length;
  };
}

/**
 * Maps each service with data paths to its connected component, linked by shared paths and volumes.
 */
function groupServices(linkable: Specs): Groups {
  const specs = [...linkable.values()];
  const uses = specs.flatMap(pathUses);
  const files = linksBySyncedFiles(specs);
  if (uses.length + files.length === 0) return new Map();
  const volumes = specs.flatMap((spec) =>
    pinningVolumes(spec, 1).map(({ name }) => ({ spec, by: name })),
  );
  const links = [...linksByPaths(uses), ...files, ...volumes];
  const linksBySpec = Map.groupBy(links, ({ spec }) => spec);
  const unvisited = Map.groupBy(links, ({ by }) => by);
  const groups = new Map<ServiceSpec, readonly ServiceSpec[]>();
  for (const { spec: first } of [...uses, ...files]) {
    if (groups.has(first)) continue;
    const found = new Set([first]);
    for (const member of found) {
      for (const { by } of linksBySpec.get(member) ?? []) {
        for (const { spec } of unvisited.get(by) ?? []) found.add(spec);
        unvisited.delete(by);
      }
    }
    const group = [...found];
    for (const member of group) groups.set(member, group);
  }
  return groups;
}

/** A writable synced file has no location until its first write, so its sharers must meet before. */
function linksBySyncedFiles(specs: readonly ServiceSpec[]) {
  const links = specs.flatMap((spec) =>
    namedStorageWithoutClaims(spec, spec.template, 1)
      .filter(({ isRoaming }) => isRoaming)
      .map(({ name }) => ({ spec, by: name })),
  );
  return [...Map.groupBy(links, ({ by }) => by).values()].filter(({ length }) => length > 1).flat();
}

/** Prefixes each path with the namespace, since only services of one namespace are co-located. */
function pathUses(spec: ServiceSpec) {
  return [...dataPaths(mountsOf(spec.template)), ...rendezvousPaths(spec.template)].map(
    ({ path, isWritten }) => ({
      spec,
      path: spec.namespace + expandVolumeName(path, spec, { slot: 1 }),
      isWritten,
    }),
  );
}

/** Links a mount to each mounted directory that equals or contains it, if either is written to. */
function linksByPaths(uses: ReturnType<typeof pathUses>) {
  const mounted = new Set(uses.map(({ path }) => path));
  const written = new Set(uses.filter(({ isWritten }) => isWritten).map(({ path }) => path));
  const changing = new Set([...written].flatMap(withParents));
  return uses.flatMap(({ spec, path }) =>
    withParents(path)
      .filter((outer) => mounted.has(outer) && (changing.has(path) || written.has(outer)))
      .map((by) => ({ spec, by })),
  );
}

function withParents(path: string): string[] {
  return path.split("/").map((_, i, parts) => parts.slice(0, i + 1).join("/"));
}
