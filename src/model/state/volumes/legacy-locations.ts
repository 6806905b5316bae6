import type { NodeId } from "../../../lib/index.ts";
import { mountsOf, pinsToNode, runsPerNode, storageKind } from "../../spec/index.ts";
import { type ClusterState, templateOf } from "../cluster-state.ts";
import type { Task } from "../task.ts";
import {
  allStorageMounts,
  isExternalVolume,
  isLocalVolume,
  storageOfTask,
} from "./storage-mounts.ts";
import type { StorageRecord, StorageRecords, VolumeLock } from "./storage-record.ts";

/**
 * Volume locations up to cluster version 6: a map from `VOLUME#SLOT` to the node of the first task.
 * Old and new daemons must compute the same map, so the functions that change it are frozen.
 */
type LegacyLocations = ClusterState["volumeHomes"];

const maxLegacyLocations = 20_000;

function volumeOfKey(key: string): string {
  return key.slice(0, key.lastIndexOf("#"));
}

/** Adds the locations of newly created tasks. Release 0.1 expands no templates. */
export function addLegacyTaskLocations(
  state: ClusterState,
  created: readonly Task[],
  { expandsNames }: { readonly expandsNames: boolean },
): LegacyLocations {
  const found = created.flatMap((task) => {
    const names = expandsNames
      ? storageOfTask(state, task)
          .filter((mount) => isLocalVolume(mount) && !mount.isRoaming)
          .map(({ name }) => name)
      : unexpandedNames(state, task);
    return names.map((name) => [`${name}#${task.slot}`, task.nodeId] as const);
  });
  return addLegacyLocations(state.volumeHomes, found);
}

function unexpandedNames(state: ClusterState, task: Task): readonly string[] {
  const [service, template] = [state.services.get(task.service), templateOf(state, task)];
  if (service === undefined || template === undefined || runsPerNode(service.spec.mode)) return [];
  return mountsOf(template)
    .filter((mount) => mount.kind === "volume" && pinsToNode(mount) && !mount.delivery?.isRoaming)
    .flatMap(({ source }) => source ?? []);
}

/** Adds the locations that are not recorded yet. */
export function addLegacyLocations(
  entries: LegacyLocations,
  found: readonly (readonly [string, NodeId])[],
): LegacyLocations {
  let next: Map<string, NodeId> | undefined;
  for (const [key, node] of found) {
    if ((next ?? entries).has(key)) continue;
    next ??= new Map(entries);
    next.set(key, node);
  }
  if (next === undefined) return entries;
  return next.size <= maxLegacyLocations ? next : new Map([...next].slice(-maxLegacyLocations));
}

export function moveLegacyLocations(
  entries: LegacyLocations,
  lock: VolumeLock,
  target: NodeId,
): LegacyLocations {
  const next = new Map(entries);
  for (const [key, node] of entries) {
    if (lock.volumes.includes(volumeOfKey(key)) && lock.nodes.includes(node)) next.set(key, target);
  }
  const known = new Set(entries.keys().map(volumeOfKey));
  for (const volume of lock.volumes) if (!known.has(volume)) next.set(`${volume}#1`, target);
  return next;
}

/** Removes the locations on the given nodes: all of them, or those of one volume. */
export function removeLegacyLocations(
  entries: LegacyLocations,
  nodes: readonly NodeId[],
  volume?: string,
): LegacyLocations {
  const isGone = ([key, node]: [string, NodeId]) =>
    nodes.includes(node) && (volume === undefined || volumeOfKey(key) === volume);
  return new Map([...entries].filter((entry) => !isGone(entry)));
}

/**
 * Converts the map to storage records. It does not say whether a volume held data or was moved, so
 * both are assumed.
 */
export function recordsFromLegacyLocations(state: ClusterState): StorageRecords {
  const mountsByName = Map.groupBy(allStorageMounts(state), ({ name }) => name);
  const records = new Map<string, StorageRecord>();
  for (const [name, entries] of Map.groupBy(state.volumeHomes, ([key]) => volumeOfKey(key))) {
    const mounts = mountsByName.get(name) ?? [];
    const specs = mounts.flatMap(({ service }) => state.services.get(service)?.spec ?? []);
    const owner = specs.find((spec) => !isExternalVolume(spec, name));
    const locations = entries.map(([key, nodeId]) => {
      const slot = Number(key.slice(name.length + 1));
      const users = mounts.filter((mount) => mount.slot === slot).map(({ service }) => service);
      const nodeName = state.nodes.get(nodeId)?.name ?? nodeId;
      const hasData = storageKind(mounts[0]?.spec?.driver) !== "memory";
      return { slot, nodeId, nodeName, users: [...new Set(users)], hasData };
    });
    records.set(name, {
      kind: mounts[0]?.kind ?? "volume",
      ...(owner && { namespace: owner.namespace }),
      // An external volume may have been prepared on every node.
      ...((owner || specs.length === 0) && { hasOutdatedCopies: true }),
      locations,
    });
  }
  return records;
}
