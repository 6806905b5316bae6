// Decides from which backup each piece of a restored cluster's storage comes back.

import type { Backup } from "../../api/contract/index.ts";
import type { BackupView } from "../../api/contract/storage/volume-backups.ts";
import { codeOf, messageOf, type NodeId } from "../../lib/index.ts";
import { networkShareId } from "../../model/spec/index.ts";
import type { StorageLocation } from "../../model/state/index.ts";
import { chooseBackup } from "../backups/choose-backup.ts";

type SavedRecord = NonNullable<Backup["storage"]>[number];

type Inputs = {
  readonly storage: readonly SavedRecord[];
  /** The cluster and time of the state's backup. */
  readonly cluster: string;
  readonly atMs: number;
  readonly untilMs: number | undefined;
  /** For each record with backup settings, the content of its repository, or why that is unknown. */
  readonly listings: ReadonlyMap<string, readonly BackupView[] | string>;
};

/** The data of one storage record on one former node. It has either `backup` or `problem`. */
export type PlannedData = {
  readonly name: string;
  readonly location: StorageLocation;
  readonly backup?: BackupView;
  readonly problem?: string;
  readonly warning?: string;
};

/** Also returns the storage records to restore, which make the services wait for this data. */
export function planVolumes(inputs: Inputs) {
  const storage = inputs.storage.map((record) => withLaterData(record, inputs));
  const all = storage.flatMap(({ name, locations }) => {
    // Parsed JSON has no undefined values, which the inferred type would allow.
    const lost = (locations as StorageLocation[]).filter(
      ({ hasData, shareId }) => hasData && shareId !== networkShareId,
    );
    // Replicas on one node share the data.
    return lost
      .filter((each) => each === lost.find(({ nodeId }) => nodeId === each.nodeId))
      .map((location): PlannedData => ({ name, location, ...choose(name, location, inputs) }));
  });
  return { storage, data: all.map((each) => withTearWarning(each, all)) };
}

function choose(name: string, location: StorageLocation, { listings, cluster, untilMs }: Inputs) {
  const listing = listings.get(name) ?? "It had no `x-backup`.";
  if (typeof listing === "string") return { problem: listing };
  const volume = location.source ?? name;
  // Another cluster may use the same repository and names.
  const related = listing.filter(
    (each) =>
      each.volume !== volume ||
      (location.backup ? each.lineage === location.backup.lineage : each.cluster === cluster),
  );
  try {
    return chooseBackup(related, { volume, location, repository: "Its repository", atMs: untilMs });
  } catch (error) {
    if (codeOf(error) === undefined) throw error;
    return { problem: messageOf(error) };
  }
}

/** Adds the replicas that first wrote after the state was saved, which would otherwise start empty. */
function withLaterData(
  record: SavedRecord,
  { listings, cluster, atMs, untilMs = Infinity }: Inputs,
): SavedRecord {
  const listing = listings.get(record.name);
  if (typeof listing !== "object") return record;
  const known = record.locations.filter(({ hasData }) => hasData);
  const slots = listing
    .filter(
      (each) =>
        each.volume === record.name &&
        each.cluster === cluster &&
        each.atMs > atMs &&
        each.atMs <= untilMs,
    )
    .map(({ replica }) => Number(replica))
    .filter((slot) => Number.isInteger(slot) && !known.some((each) => each.slot === slot));
  const added = [...new Set(slots)].map((slot) => ({
    slot,
    nodeId: `unknown${slot}` as NodeId,
    nodeName: "unknown",
    users: [],
    hasData: true,
  }));
  return { ...record, locations: [...known, ...added] };
}

/** Volumes with different backup settings have no common instant. */
function withTearWarning(data: PlannedData, all: readonly PlannedData[]): PlannedData {
  const { nodeId, users } = data.location;
  const later = all.find(
    ({ location, backup }) =>
      location.nodeId === nodeId &&
      location.users.some((user) => users.includes(user)) &&
      (backup?.atMs ?? 0) > (data.backup?.atMs ?? Infinity),
  );
  return later
    ? { warning: `it is older than the backup of ${later.name}, which is used with it`, ...data }
    : data;
}
