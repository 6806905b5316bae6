import type { NodeId } from "../../lib/index.ts";
import { machinePathOf, mountsOf, runsPerNode, type ServiceSpec } from "../../model/spec/index.ts";
import {
  boundVolumes,
  mayName,
  soughtVolumes,
  unmetConstraint,
  volumeName,
} from "../../model/state/index.ts";
import type { Facts, NodeFacts } from "../facts.ts";
import type { NodeUsages } from "./node-usage.ts";
import type { PlacementRequest } from "./placement-request.ts";
import { sharersOf } from "./shared-volumes.ts";

/** Its volumes let a task run on these nodes only. */
export type VolumeNeed = {
  readonly nodes: readonly NodeId[];
  readonly why: string;
  /** Set if these nodes hold its data. */
  readonly volume?: string;
};

/** A task follows the data of its named volumes, wherever else there may be room. */
export function volumeNeeds(
  facts: Facts,
  usages: NodeUsages,
  request: PlacementRequest,
): readonly VolumeNeed[] {
  const { service, template, slot } = request;
  const bound = boundVolumes(service.spec, template, slot);
  const homes = bound.flatMap(({ volume, key }) => {
    const home = usages.homeOf(key);
    return home === undefined ? [] : [dataOn(facts, volume, [home])];
  });
  // The first user of a volume chooses for all that share it.
  const sharers = bound.length > 0 && homes.length === 0 ? sharersOf(facts.state, request) : [];
  const found = [service.spec, ...sharers].flatMap((spec) => externals(facts, spec, slot));
  return [...locks(facts, request), ...homes, ...found];
}

/** How many of a task's directories a node does not say that it has; they say so once one was missed. */
export function pathsInDoubt({
  service,
  template,
  slot,
}: PlacementRequest): (node: NodeFacts) => number {
  const paths = mountsOf(template)
    .flatMap((mount) => machinePathOf(mount) ?? [])
    .map((path) => volumeName(path, service.spec, { slot }));
  return ({ report }) =>
    paths.filter((path) => !report?.volumes?.some(({ name }) => name === path)).length;
}

function locks({ state }: Facts, { service, template, slot }: PlacementRequest): VolumeNeed[] {
  return (state.volumeLocks ?? []).flatMap(({ volumes, nodes, purpose }) => {
    const sources = mountsOf(template).flatMap(({ kind, source = "" }) =>
      kind === "volume" ? [volumeName(source, service.spec, { slot })] : [],
    );
    const volume = volumes.find((name) => sources.some((source) => mayName(source, name)));
    if (volume === undefined) return [];
    const others = [...state.nodes.keys()].filter((node) => !nodes.includes(node));
    return [{ nodes: others, why: `the volume ${volume} is being ${purpose}` }];
  });
}

/** Those without a home yet. One that no machine has asks for nothing. */
function externals(facts: Facts, spec: ServiceSpec, slot: number): VolumeNeed[] {
  if (spec.volumes === undefined || runsPerNode(spec.mode)) return [];
  const sought = soughtVolumes(facts.state);
  const nodes = fitting(facts, spec);
  const settled = boundVolumes(spec, spec.template, slot).filter(({ key }) =>
    facts.state.volumeHomes.has(key),
  );
  return Object.keys(spec.volumes).flatMap((source) => {
    const volume = volumeName(source, spec, { slot });
    if (!sought.includes(volume) || settled.some((each) => each.volume === volume)) return [];
    const has = ({ report }: NodeFacts) =>
      report?.volumes?.find(({ name }) => name === volume)?.isThere;
    const holders = nodes.filter(has).map(({ node }) => node.id);
    // A machine that is away counts only while it may be the one that has it.
    const awaited = nodes
      .filter((each) => has(each) === undefined)
      .find(
        ({ status, report }) =>
          holders.length === 0 || (status === "alive" && !report?.isEngineSilent),
      );
    if (awaited === undefined) return holders.length === 0 ? [] : [dataOn(facts, volume, holders)];
    return [
      {
        nodes: [],
        why: `${awaited.node.name} has not said yet whether it has the volume ${volume}`,
      },
    ];
  });
}

function fitting({ nodesInOrder }: Facts, spec: ServiceSpec): readonly NodeFacts[] {
  return nodesInOrder.filter((node) => unmetConstraint(spec, node) === undefined);
}

function dataOn(facts: Facts, volume: string, nodes: readonly NodeId[]): VolumeNeed {
  const names = nodes.map((id) => {
    const there = facts.nodes.get(id);
    const down = there !== undefined && there.status !== "alive" ? ` (${there.status})` : "";
    return `${there?.node.name ?? id}${down}`;
  });
  return { nodes, volume, why: `the data of volume ${volume} is on ${names.join(", ")}` };
}
