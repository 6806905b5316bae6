// Maps between storage records and the names of engine volumes.

import type { ClusterState } from "../cluster-state.ts";
import { storageOf } from "./storage.ts";
import type { StorageLocation, StorageRecords } from "./storage-record.ts";

/** The engine volumes of a location, including those that only an earlier revision mounts. */
export function engineVolumesOf(name: string, location: StorageLocation): readonly string[] {
  return location.imageVolumes?.map((each) => each.name) ?? [location.source ?? name];
}

const indexes = new WeakMap<StorageRecords, ReadonlyMap<string, string>>();

/** The name of an engine volume's record. It differs for anonymous volumes and templates. */
export function recordNameOf(state: ClusterState, volume: string): string {
  const index = indexes.getOrInsertComputed(storageOf(state), (records) => {
    const pairs = [...records].flatMap(([name, { locations }]) =>
      locations.flatMap((each) => engineVolumesOf(name, each)).map((each) => [each, name] as const),
    );
    return new Map(pairs.filter(([each, name]) => each !== name));
  });
  return index.get(volume) ?? volume;
}

/** The recorded locations of an engine volume, lost ones included. */
export function locationsOfVolume(state: ClusterState, volume: string): readonly StorageLocation[] {
  const name = recordNameOf(state, volume);
  const locations = storageOf(state).get(name)?.locations ?? [];
  return locations.filter((each) => engineVolumesOf(name, each).includes(volume));
}
