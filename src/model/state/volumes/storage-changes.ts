// Updates storage records as services change, data moves and nodes are removed.

import type { NodeId, ServiceKey } from "../../../lib/index.ts";
import { editMap } from "../../../lib/persistent-map.ts";
import { networkShareId } from "../../spec/index.ts";
import { volumesWithSource } from "../claims/claims.ts";
import type { ClusterNode, ClusterState } from "../cluster-state.ts";
import { withoutDatabaseUse } from "../databases/database-data.ts";
import { groupOfVolume } from "../replication/groups.ts";
import { desiredReplicas } from "../scaling.ts";
import { tasksOf } from "../task-indexes.ts";
import { currentUsers } from "./storage.ts";
import {
  allStorageMounts,
  isExternalVolume,
  namedStorageWithoutClaims,
  perNodeSlot,
  storageWithoutClaims,
} from "./storage-mounts.ts";
import type { StorageLocation, StorageRecord, StorageRecords } from "./storage-record.ts";

/** Above this number, records that no service uses are evicted. */
const maxStorageRecords = 20_000;

/** Replaces records by name; undefined deletes one. */
export function withRecords(
  state: ClusterState,
  changes: Iterable<readonly [string, StorageRecord | undefined]>,
): ClusterState {
  const before: StorageRecords = state.storage ?? new Map();
  const storage = editMap(before);
  for (const [name, record] of changes) {
    if (record === undefined) storage.delete(name);
    else storage.set(name, record);
  }
  const changed = storage.finish();
  if (changed === before) return state;
  for (const name of chooseEvictions(state, changed)) storage.delete(name);
  return { ...state, storage: storage.finish() };
}

/**
 * The oldest unused records of the namespaces that have the most, so that one namespace cannot push
 * out another's. Placement still finds the data of an evicted record by probing, but its backups
 * would end.
 */
function chooseEvictions(state: ClusterState, storage: StorageRecords): readonly string[] {
  if (storage.size <= maxStorageRecords) return [];
  const mounted = new Set(allStorageMounts(state).map(({ name }) => name));
  const coversData = state.clusterBackup?.data?.isOn === true;
  const unused = [...storage].filter(
    ([name, { locations, protection }]) =>
      !mounted.has(name) &&
      protection?.backup === undefined &&
      !(coversData && locations.some(({ backup }) => backup)) &&
      groupOfVolume(state, name) === undefined &&
      volumesWithSource(state, name).length === 0 &&
      locations.every((each) => currentUsers(state, each).length === 0),
  );
  return [...Map.groupBy(unused, ([, { namespace }]) => namespace).values()]
    .sort((a, b) => b.length - a.length)
    .flatMap((records) => records.map(([name]) => name))
    .slice(0, storage.size - maxStorageRecords);
}

/** The location after its data was put on a node. The node fills in the details again. */
export function relocate(
  {
    slot,
    volume,
    users,
    imageVolumes,
    backup,
    database,
  }: Pick<StorageLocation, "backup" | "database" | "slot" | "volume" | "users" | "imageVolumes">,
  { id, name }: ClusterNode,
): StorageLocation {
  return {
    slot,
    ...(volume && { volume }),
    nodeId: id,
    nodeName: name,
    users,
    hasData: true,
    ...(backup && { backup }),
    ...(database && { database }),
    ...(imageVolumes && {
      imageVolumes: imageVolumes.map(({ identity: _identity, ...each }) => each),
    }),
  };
}

/** Starts a new generation, after the data was discarded or replaced by unrelated data. */
export function nextGeneration(record: StorageRecord): StorageRecord {
  return { ...record, generation: (record.generation ?? 0) + 1 };
}

/** Marks the data of removed nodes as lost. `state` no longer has these nodes. */
export function withoutStorageOn(state: ClusterState, gone: readonly NodeId[]): ClusterState {
  const isGone = ({ nodeId }: StorageLocation) => gone.includes(nodeId);
  const afterRemoval = (location: StorageLocation): StorageLocation[] => {
    if (!isGone(location)) return [location];
    if (!location.hasData || location.slot === perNodeSlot) return [];
    if (location.shareId === networkShareId) return [location];
    const replacement = location.replacement && state.nodes.get(location.replacement);
    return [
      replacement
        ? withoutDatabaseUse(relocate(location, replacement))
        : { ...location, lost: "node_removed" },
    ];
  };
  return withRecords(
    state,
    [...(state.storage ?? [])]
      .filter(([, { locations }]) => locations.some(isGone))
      .map(([name, record]) => {
        const isReplaced = record.locations.some((each) => isGone(each) && each.replacement);
        const locations = record.locations.flatMap(afterRemoval);
        return [name, { ...(isReplaced ? nextGeneration(record) : record), locations }];
      }),
  );
}

/** Brings the records up to date with services whose spec or tasks have changed. */
export function withServiceStorage(state: ClusterState, keys: readonly ServiceKey[]): ClusterState {
  return keys.reduce(
    (next, key) => releaseScaledDownSlots(withOwnedVolumes(next, key), key),
    state,
  );
}

/** A namespace owns the volumes that it is the first to declare. */
function withOwnedVolumes(state: ClusterState, key: ServiceKey): ClusterState {
  const spec = state.services.get(key)?.spec;
  if (spec === undefined) return state;
  const added = namedStorageWithoutClaims(spec, spec.template, 1).filter(
    ({ name, kind }) =>
      kind !== "path" && !state.storage?.has(name) && !isExternalVolume(spec, name),
  );
  return withRecords(
    state,
    added.map(({ name, kind }) => [name, { kind, namespace: spec.namespace, locations: [] }]),
  );
}

/** Records which slots a scale-down has left, so that a later start from zero fills the same ones. */
function releaseScaledDownSlots(state: ClusterState, key: ServiceKey): ClusterState {
  const service = state.services.get(key);
  if (service?.spec.mode.kind !== "replicated") return state;
  const records = storageWithoutClaims(state, service.spec, service.spec.template, 1).flatMap(
    ({ name }) => {
      const record = state.storage?.get(name);
      return record !== undefined && record.locations.length > 1 ? [{ name, record }] : [];
    },
  );
  if (records.length === 0) return state;
  const running = tasksOf(state, key).filter(({ desired }) => desired === "running");
  const slots = new Set(running.map(({ slot }) => slot));
  if (slots.size < Math.max(1, desiredReplicas(service))) return state;
  const isLeft = ({ slot, users }: StorageLocation) => !slots.has(slot) && users.includes(key);
  return withRecords(
    state,
    records
      .filter(({ record }) => !record.isSingle && record.locations.some(isLeft))
      .map(({ name, record }) => {
        const locations = record.locations.map((each) =>
          isLeft(each) ? { ...each, users: each.users.filter((user) => user !== key) } : each,
        );
        return [name, { ...record, locations }];
      }),
  );
}
