// Builds the API's views of the storage records.

import type { NodeId } from "../../../lib/index.ts";
import { reportCoverage } from "../../../model/state/backups/coverage-report.ts";
import type { CoverageRow } from "../../../model/state/backups/coverage-row.ts";
import { listReplacedData } from "../../../model/state/backups/replaced-data.ts";
import { volumeBackups } from "../../../model/state/backups/volume-backups.ts";
import {
  type ClusterState,
  compareText,
  locationNodeName,
  memberStatus,
  nodeName,
  perNodeSlot,
  recordNameOf,
  type StorageLocation,
  serviceKeyOf,
  storageOf,
} from "../../../model/state/index.ts";
import type { StorageRecord } from "../../../model/state/volumes/storage-record.ts";
import { listStorePeers } from "../../../model/state/volumes/store-members.ts";
import type { VolumeContext } from "./find-volumes.ts";

type ListedRecord = Pick<StorageRecord, "isSingle" | "aliases" | "locations"> &
  Pick<CoverageRow, "kind" | "namespace">;

export function listRecords(context: VolumeContext) {
  const state = context.state.get();
  // Only an admin may read the settings of the cluster's backup.
  const rows = reportCoverage(state, context.observations.get(), context.clock.now()).map(
    ({ repository: _, ...row }) => row,
  );
  // A suspect node counts as unreachable, because a node that is left alone marks none as failed.
  const isReachable = (node: NodeId) =>
    node === context.self || memberStatus(context.observations.get(), node) === "alive";
  const coverage = Map.groupBy(rows, ({ name }) => name);
  const backedUp = new Set(volumeBackups(state).map(({ name }) => name));
  const replaced = Map.groupBy(listReplacedData(state), ({ volume }) =>
    recordNameOf(state, volume),
  );
  const saved = (state.restorePoints ?? []).flatMap(({ id, atMs, release, data }) =>
    data.map(({ volume, nodeId }) => ({
      volume,
      id,
      atMs,
      release,
      node: nodeName(state, nodeId),
    })),
  );
  const points = Map.groupBy(saved, ({ volume }) => recordNameOf(state, volume));
  // Shared storage and scratch space may have no record.
  const unrecorded = rows
    .filter(({ name }) => !storageOf(state).has(name))
    .map(({ name, kind, namespace }): [string, ListedRecord] => [
      name,
      { kind, namespace, locations: [] },
    ]);
  return [...storageOf(state), ...unrecorded]
    .sort(([a], [b]) => compareText(a, b))
    .map(([name, { kind, namespace = null, isSingle, aliases, locations }]) => ({
      name,
      kind,
      namespace,
      ...(aliases && { aliases: [...aliases] }),
      ...((backedUp.has(name) || locations.some(({ backup }) => backup?.success)) && {
        hasBackups: true,
      }),
      locations: locations.map((location) => ({
        node: locationNodeName(state, location),
        slot: isSingle || location.slot === perNodeSlot ? null : location.slot,
        status: location.lost ?? (isReachable(location.nodeId) ? "ok" : "unreachable"),
        hasData: location.hasData,
        services: location.users.filter((key) => state.services.has(key)),
        volumes: location.imageVolumes?.map((volume) => volume.name),
        storePeers: findStorePeers(state, location),
      })),
      ...(replaced.has(name) && {
        replaced: replaced
          .get(name)
          ?.map(({ id, node, atMs, untilMs }) => ({ id, node, atMs, untilMs })),
      }),
      ...(points.has(name) && {
        restorePoints: points.get(name)?.map(({ volume: _volume, ...point }) => point),
      }),
      coverage: coverage.get(name) ?? [],
    }));
}

function findStorePeers(state: ClusterState, { users }: StorageLocation): string[] | undefined {
  const peers = users
    .flatMap((user) => listStorePeers(state, user))
    .map(({ spec }) => serviceKeyOf(spec))
    .filter((peer) => !users.includes(peer));
  return peers.length === 0 ? undefined : [...new Set(peers)];
}
