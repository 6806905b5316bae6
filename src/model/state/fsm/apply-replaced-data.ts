// Records what a restore keeps of the data that it replaces: its files, and the image that ran on them.

import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import { locationsOfData } from "../backups/data-locations.ts";
import {
  bringsBack,
  isBeingBroughtBack,
  isSameReplacedData,
  listReplacedData,
  type ReplacedData,
} from "../backups/replaced-data.ts";
import type { Restore, RestoredData } from "../backups/restore-record.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { DatabaseRecord } from "../databases/database-record.ts";
import { findRestorePoint } from "../restore-points/progress.ts";
import { recordNameOf } from "../volumes/engine-volumes.ts";
import { locationNodeName } from "../volumes/storage.ts";
import { withRecords } from "../volumes/storage-changes.ts";

export function dropReplacedData(
  state: ClusterState,
  command: CommandOf<"drop_replaced_data">,
): ApplyResult {
  const { replacedData = [] } = state;
  const isNamed = (replaced: ReplacedData) => isSameReplacedData(replaced, command);
  if (command.isDeleted)
    return accepted(
      withReplacedData(
        state,
        replacedData.filter((replaced) => !isNamed(replaced)),
      ),
    );
  if (isBeingBroughtBack(state, command))
    return rejected(
      state,
      "conflict",
      `A restore is bringing back that data of ${command.volume}.`,
    );
  return accepted(withReplacedData(state, expire(replacedData, isNamed)));
}

/** The volume whose replaced data or restore point a restore would need, and that is gone. */
export function findUnavailableData(state: ClusterState, restore: Restore): string | undefined {
  return restore.data.find((data) => hasSource(restore, data) && !findSource(state, restore, data))
    ?.volume;
}

function hasSource({ undoes }: Restore, { point }: RestoredData): boolean {
  return (point ?? undoes) !== undefined;
}

function findSource(state: ClusterState, { undoes: id = "" }: Restore, data: RestoredData) {
  if (data.point === undefined)
    return listReplacedData(state).find((kept) => isSameReplacedData(kept, { ...data, id }));
  return findRestorePoint(state, data.point)?.data.find(
    ({ volume, slot }) => volume === data.volume && slot === data.slot,
  );
}

/** The services of a restore have just been told to stop. */
export function beginReplacing(state: ClusterState, restore: Restore): ClusterState {
  const remembered = editDatabases(state, restore, (record) =>
    record.use === undefined ? record : { ...record, replacedUse: record.use },
  );
  return editDatabases(remembered, restore, (record, node, volume) => {
    const data = restore.data.find((other) => other.volume === volume && other.node === node);
    if (data === undefined || !hasSource(restore, data)) return record;
    const { use: _present, ...rest } = record;
    const use = findSource(state, restore, data)?.use;
    return use === undefined ? rest : { ...rest, use };
  });
}

/** The record of a restore that had begun has just been removed. */
export function endReplacing(state: ClusterState, restore: Restore, nowMs: number): ClusterState {
  if (restore.isReverted) return editDatabases(state, restore, bringBackUse);
  const members = new Set(state.nodes.values().map(({ name }) => name));
  const earlier = (state.replacedData ?? []).filter(({ node }) => members.has(node));
  // In an earlier phase, the files of an undo may not be in place yet.
  const isUsedUp = (replaced: ReplacedData) =>
    restore.phase === "ending" && bringsBack(restore, replaced);
  const all = [...expire(earlier, isUsedUp), ...describeReplacedData(state, restore, nowMs)];
  return editDatabases(withReplacedData(state, all), restore, forgetReplacedUse);
}

function describeReplacedData(state: ClusterState, restore: Restore, nowMs: number) {
  const { id, scope, keepMs, begunAtMs = nowMs } = restore;
  if (keepMs === undefined) return [];
  return restore.data
    .filter(({ hadData }) => hadData)
    .map(({ volume, node, service, slot, lineage, group, keptSnapshot }): ReplacedData => {
      const database = restore.databases.find(({ key }) => key === service);
      const use = locationsOfData(state, volume).find(
        (location) => locationNodeName(state, location) === node,
      )?.database?.replacedUse;
      return {
        ...{ id, volume, node, slot, atMs: begunAtMs, untilMs: nowMs + keepMs },
        ...(scope && { scope }),
        ...(service && { service }),
        ...(lineage && { lineage }),
        ...(group && { group }),
        ...(keptSnapshot && { keptSnapshot }),
        ...(database && restore.isServer && { isServer: true }),
        ...(database?.revision && { revision: database.revision.from }),
        ...(use && { use }),
        ...(restore.release?.from && { release: restore.release.from }),
      };
    });
}

function expire(all: readonly ReplacedData[], matches: (replaced: ReplacedData) => boolean) {
  return all.map((replaced) => (matches(replaced) ? { ...replaced, untilMs: 0 } : replaced));
}

/** The files are back, and so is the image that has run on them. */
function bringBackUse({ use: _restored, replacedUse, ...record }: DatabaseRecord): DatabaseRecord {
  return replacedUse === undefined ? record : { ...record, use: replacedUse };
}

function forgetReplacedUse({ replacedUse: _gone, ...record }: DatabaseRecord): DatabaseRecord {
  return record;
}

function editDatabases(
  state: ClusterState,
  { data }: Restore,
  edit: (record: DatabaseRecord, node: string, volume: string) => DatabaseRecord,
): ClusterState {
  const records = data.map(({ volume }) => {
    const name = recordNameOf(state, volume);
    const record = state.storage?.get(name);
    const locations = record?.locations.map((location) => {
      const { database } = location;
      if (database === undefined) return location;
      return { ...location, database: edit(database, locationNodeName(state, location), volume) };
    });
    return [name, record && locations && { ...record, locations }] as const;
  });
  return withRecords(state, records);
}

function withReplacedData(
  { replacedData: _before, ...state }: ClusterState,
  replacedData: readonly ReplacedData[],
): ClusterState {
  return replacedData.length === 0 ? state : { ...state, replacedData };
}
