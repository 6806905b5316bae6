// Locates volumes and host paths that have no recorded location, from the nodes' probes.

import type { NodeId } from "../../lib/index.ts";
import { isDatabase, isDataDirectory } from "../../model/spec/database.ts";
import {
  type MountSpec,
  runsPerNode,
  type ServiceSpec,
  storageKind,
} from "../../model/spec/index.ts";
import {
  canBeProbed,
  describeData,
  findUnmetConstraint,
  listStorageToProbe,
  type StorageMount,
  slotCount,
  storageOf,
  usesOfVolume,
} from "../../model/state/index.ts";
import { findProbe } from "../../model/state/volumes/storage.ts";
import { mustExistAlready } from "../../model/state/volumes/storage-mounts.ts";
import type { PlacementRefusal } from "../explain/pending.ts";
import type { NodeInfo, SchedulerView } from "../scheduler-view.ts";

/** Restricts a task to the nodes that its storage allows. */
export type StorageConstraint = Pick<
  PlacementRefusal,
  "volume" | "wait" | "untilMs" | "decision" | "awaits" | "writerNode"
> & {
  readonly nodes: readonly NodeId[];
  readonly why: string;
};

type Replica = { readonly spec: ServiceSpec; readonly siblings: ReadonlyMap<NodeId, number> };

export function probeOf(view: SchedulerView, { node }: NodeInfo, name: string) {
  return findProbe(view.report(node.id), name);
}

/** A node and, for a host path, the others that have found the same directory. */
export function listNodesWithSameFiles(
  view: SchedulerView,
  mount: StorageMount,
  id: NodeId,
): NodeId[] {
  const info = view.node(id);
  const shareId = info && mount.kind === "path" && probeOf(view, info, mount.name)?.shareId;
  if (!shareId) return [id];
  return view.nodesInOrder
    .filter((each) => probeOf(view, each, mount.name)?.shareId === shareId)
    .map(({ node }) => node.id);
}

/** The nodes of a replica's siblings that can take another task. */
export function listUsableNodes(view: SchedulerView, siblings: Replica["siblings"]): NodeId[] {
  return [...siblings.keys()].filter((id) => {
    const info = view.node(id);
    return siblings.get(id) !== 0 && info?.status === "alive" && info.node.eligibility === "active";
  });
}

/** Uses the nodes' probes to place a volume that has no location yet, such as one left by Compose. */
export function findVolume(
  view: SchedulerView,
  replica: Replica,
  mount: StorageMount,
): StorageConstraint[] {
  const { state, nodesInOrder } = view;
  const { name } = mount;
  const isExternal = mustExistAlready(replica.spec, mount);
  const needsLocation = !mount.isShared;
  if (!(needsLocation ? canBeProbed(name) : isExternal && listStorageToProbe(state).has(name)))
    return [];
  const record = state.storage?.get(name);
  const fitting = nodesInOrder.filter((node) => fits(replica, node));
  const probed = isExternal ? fitting : nodesInOrder;
  const holders = probed.filter((node) => probeOf(view, node, name)?.isThere);
  // An external volume is declared to exist, so a node that is down may have it.
  const mustExist = isExternal && !record?.hasOutdatedCopies;
  const isFound = holders.some((node) => !needsLocation || !probeOf(view, node, name)?.isEmpty);
  const waits = awaitProbes(view, probed, name, { includesDown: mustExist && !isFound });
  if (waits.length > 0) return waits;
  if (isExternal && holders.length === 0) return awaitExternalVolume(view, name, fitting);
  const existing = isExternal ? [pinToData(view, name, idsOf(holders))] : [];
  if (!needsLocation || storageKind(mount.spec?.driver) !== "engine") return existing;

  const withFiles = unrecordedCopies(view, name, holders);
  const isFirst = !record?.locations.length && replica.siblings.size === 0;
  // An external volume that looks empty may be a mount point, so it is a choice like any other.
  const copies = withFiles.length === 0 && mustExist && isFirst ? holders : withFiles;
  if (copies.length === 0) return existing;
  if (record?.hasOutdatedCopies) {
    const others = (isExternal ? holders : nodesInOrder).filter((node) => !copies.includes(node));
    const rest = isExternal ? ", and an external volume is never created anew" : "";
    const why = `the copy of volume ${name} on ${formatNodeNames(copies)} is outdated${rest}`;
    return [{ nodes: idsOf(others), volume: name, why, decision: "outdated" }];
  }
  const free = copies.filter((each) => fits(replica, each) && !replica.siblings.get(each.node.id));
  if (free.length === 0) return isFirst ? [pinToData(view, name, idsOf(copies))] : existing;
  if (!isFirst) return [pinToData(view, name, idsOf(free))];
  const slots = mount.binding
    ? 1
    : Math.max(...usesOfVolume(state, name).map(({ spec }) => slotCount(spec)));
  return [chooseAmongCopies(view, mount, free, slots)];
}

/** Leaves the choice to the operator if there are more copies than replicas. */
function chooseAmongCopies(
  view: SchedulerView,
  { name, kind }: StorageMount,
  copies: readonly NodeInfo[],
  slots: number,
): StorageConstraint {
  const distinct = new Set(
    copies.map((each) => probeOf(view, each, name)?.shareId ?? each.node.id),
  );
  if (distinct.size <= slots) return pinToData(view, name, idsOf(copies));
  const what = kind === "path" ? "files in" : "a volume";
  const why = `${formatNodeNames(copies)} each have ${what} ${name}, and it is not known which is current`;
  return { nodes: [], volume: name, why, decision: "ambiguous" };
}

/** For an external volume that none of the nodes which fit has. */
function awaitExternalVolume(
  view: SchedulerView,
  name: string,
  fitting: readonly NodeInfo[],
): StorageConstraint[] {
  // A preview cannot know what the nodes will find.
  if (fitting.some((node) => node.status === "alive" && !probeOf(view, node, name))) return [];
  const holders = view.nodesInOrder.filter((node) => probeOf(view, node, name)?.isThere);
  if (holders.length > 0) return [pinToData(view, name, idsOf(holders))];
  const why = `no node has the external volume ${name}`;
  return [{ nodes: [], volume: name, why, decision: "missing" }];
}

/** Makes a task that can run only on this node wait until its external volume exists there. */
export function requireExternalVolume(
  view: SchedulerView,
  spec: ServiceSpec,
  mount: StorageMount,
  nodeId: NodeId,
): StorageConstraint[] {
  const { name } = mount;
  const node = view.node(nodeId);
  if (node === undefined || !mustExistAlready(spec, mount)) return [];
  if (!listStorageToProbe(view.state).has(name)) return [];
  const probe = probeOf(view, node, name);
  if (probe === undefined) return awaitProbes(view, [node], name, { includesDown: false });
  if (probe.isThere) return [];
  const why = `${node.node.name} does not have the external volume ${name}`;
  return [{ nodes: [], volume: name, why, decision: "missing" }];
}

type HostPath = {
  readonly name: string;
  readonly mount: MountSpec | undefined;
  /** Absent for the system's own paths, such as devices and sockets. */
  readonly data?: StorageMount;
};

/**
 * Uses the probes to place a host path. A directory with files beats an empty one, which beats
 * none.
 */
export function findPath(
  view: SchedulerView,
  replica: Replica,
  path: HostPath,
): StorageConstraint[] {
  const { state, nodesInOrder } = view;
  const { name, mount, data } = path;
  const needsLocation = data?.isWritten === true && !data.isShared;
  if (!(needsLocation ? canBeProbed(name) : listStorageToProbe(state).has(name))) return [];
  // Only data is worth waiting for, and only until the operator resets it.
  const waitsForNode = data?.isShared === false;
  if (waitsForNode && state.storage?.get(name)?.hasOutdatedCopies) return [];
  const fitting = nodesInOrder.filter(
    (each) =>
      fits(replica, each) &&
      (waitsForNode || (each.status === "alive" && each.node.eligibility === "active")),
  );
  const waits = awaitProbes(view, fitting, name, { includesDown: false });
  if (waits.length > 0) return waits;
  const holders = fitting.filter((node) => probeOf(view, node, name)?.isThere);
  const withFiles = needsLocation
    ? unrecordedCopies(view, name, holders).filter(({ node }) => !replica.siblings.get(node.id))
    : holders.filter((node) => data?.isShared === false && !probeOf(view, node, name)?.isEmpty);
  const isFirst = !state.storage?.get(name)?.locations.length && replica.siblings.size === 0;
  if (needsLocation && isFirst && withFiles.length > 1 && hasOneCurrentCopy(replica.spec, path))
    return [chooseAmongCopies(view, data, withFiles, slotCount(replica.spec))];
  if (withFiles.length > 0) return [pinToData(view, name, idsOf(withFiles))];
  if (holders.length === 0 || mount?.createsSource) return [];
  return [
    { nodes: idsOf(holders), why: `the path ${name} exists only on ${formatNodeNames(holders)}` },
  ];
}

/** Settings, programs, logs and temporary files, of which every host has its own. */
const perHostPath = /^\/(?:etc|usr|bin|sbin|lib|lib64|boot|tmp|var\/(?:log|cache|tmp))(?:\/|$)/;

/**
 * Whether it matters which node's files a task writes to. Several replicas, and a Kubernetes
 * `hostPath`, take each node's own, unless they are those of a database.
 */
function hasOneCurrentCopy(spec: ServiceSpec, { name, mount }: HostPath): boolean {
  const { mode, template } = spec;
  if (runsPerNode(mode)) return false;
  if (isDataDirectory(mount?.target ?? "") && isDatabase(template)) return true;
  return slotCount(spec) === 1 && template.sandbox === undefined && !perHostPath.test(name);
}

export function pinToData(
  view: SchedulerView,
  volume: string,
  nodes: readonly NodeId[],
): StorageConstraint {
  const members = nodes.flatMap((id) => view.node(id) ?? []);
  return {
    nodes,
    volume,
    why: `${describeData(volume)} is on ${formatNodeNames(members) || nodes.join(", ")}`,
  };
}

/** The holders that have files which belong to no location. */
function unrecordedCopies(view: SchedulerView, name: string, holders: readonly NodeInfo[]) {
  const located = new Set(
    storageOf(view.state)
      .get(name)
      ?.locations.map(({ nodeId }) => nodeId),
  );
  const idOf = (each: NodeInfo) => probeOf(view, each, name)?.shareId ?? each.node.id;
  const recorded = new Set(holders.filter(({ node }) => located.has(node.id)).map(idOf));
  return holders.filter((each) => !probeOf(view, each, name)?.isEmpty && !recorded.has(idOf(each)));
}

function awaitProbes(
  view: SchedulerView,
  nodes: readonly NodeInfo[],
  name: string,
  { includesDown }: { readonly includesDown: boolean },
): StorageConstraint[] {
  const silent = nodes.filter(
    (node) =>
      probeOf(view, node, name) === undefined && !(view.assumesAcks && node.status === "alive"),
  );
  const reachable = silent.find(
    ({ status, report }) => (status === "alive" || status === "suspect") && !report?.isEngineSilent,
  );
  const awaited = reachable ?? (includesDown ? silent[0] : undefined);
  if (awaited === undefined) return [];
  const what = name.startsWith("/") ? "path" : "volume";
  const why = `${awaited.node.name} has not yet reported whether it has the ${what} ${name}`;
  return [{ nodes: [], why, ...(reachable && { wait: "locating_storage" }) }];
}

function fits({ spec }: Replica, node: NodeInfo): boolean {
  return findUnmetConstraint(spec, node) === undefined;
}

function idsOf(nodes: readonly NodeInfo[]): NodeId[] {
  return nodes.map(({ node }) => node.id);
}

function formatNodeNames(nodes: readonly NodeInfo[]): string {
  return nodes
    .map(({ node, status }) => (status === "alive" ? node.name : `${node.name} (${status})`))
    .sort()
    .join(", ");
}
