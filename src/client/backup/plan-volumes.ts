// Decides from which backup each piece of restored storage comes back.

import type { Backup } from "../../api/contract/index.ts";
import type { BackupView, DiskStatus } from "../../api/contract/storage/volume-backups.ts";
import { chooseBackup, describeShortfall } from "../../features/backups/choose-backup.ts";
import { type BackupSubject, isBackupOf } from "../../features/backups/claim-backups.ts";
import { isMadeAfter, selectUntil } from "../../features/backups/order.ts";
import { codeOf, messageOf, type NodeId } from "../../lib/index.ts";
import { networkShareId } from "../../model/spec/index.ts";
import { isInsideDirectory } from "../../model/state/backups/coverage.ts";
import { compareText, perNodeSlot, type StorageLocation } from "../../model/state/index.ts";

export type SavedRecord = NonNullable<Backup["storage"]>[number];

type Inputs = {
  readonly storage: readonly SavedRecord[];
  /** The claims in the backup, by the name of their volume. */
  readonly claims: ReadonlyMap<string, BackupSubject["claim"]>;
  /** The cluster and time of the state's backup. */
  readonly cluster: string;
  readonly atMs: number;
  readonly logIndex?: number | undefined;
  readonly untilMs: number | undefined;
  /** For each record with a repository, its content, or why that is unknown. */
  readonly listings: ReadonlyMap<string, readonly BackupView[] | string>;
  /** The cluster that gets the data. */
  readonly target: {
    readonly storage: readonly SavedRecord[];
    readonly nodes: readonly { readonly id: string; readonly name: string }[];
    /** What the nodes of that storage have found on their disks, if they have answered. */
    readonly disks: readonly { name: string; nodeId: string; status: DiskStatus }[];
  };
};

/** It has either `backup` or `problem`. */
type Choice = {
  readonly backup?: BackupView;
  readonly problem?: string;
  /** With `problem`: a backup was taken, or may have been. */
  readonly hadBackup?: boolean;
  readonly warning?: string;
  /** Says that `backup` is older than the last one that the cluster recorded. */
  readonly shortfall?: string;
  /** The enclosing directory, if `backup` is of that. */
  readonly within?: string;
};

/** The data of one storage record on one former node. */
export type PlannedData = Choice & {
  readonly name: string;
  readonly location: StorageLocation;
  /**
   * What the target has in its place: nothing, this data, or a record of `other` or lost data.
   * With `no_node`, it is a global service's, and no node has the name of its own.
   * If the target has a record of this data, its node is asked: the files are `present`, they are
   * `missing`, or it does not answer and they are `unconfirmed`.
   */
  readonly target: "vacant" | "present" | "missing" | "unconfirmed" | "other" | "no_node";
  /** The node on which the target has recorded this data. */
  readonly targetNode?: string;
};

/**
 * Also returns the storage records to restore, which make the services wait for this data. A
 * directory precedes those inside it.
 */
export function planVolumes(inputs: Inputs) {
  const storage = inputs.storage.map((record) =>
    withNewNodes(withLaterData(record, inputs), inputs),
  );
  const all = storage.flatMap(({ name, locations }) => {
    // Parsed JSON has no undefined values, which the inferred type would allow.
    const lost = (locations as StorageLocation[]).filter(
      ({ hasData, shareId }) => hasData && shareId !== networkShareId,
    );
    // Replicas on one node share the data.
    return lost
      .filter((each) => each === lost.find(({ nodeId }) => nodeId === each.nodeId))
      .map((location): PlannedData => {
        const chosen = { name, location, ...choose(name, location, inputs) };
        return { ...chosen, ...inspectTarget(chosen, inputs) };
      });
  });
  all.sort((a, b) => compareText(a.name, b.name));
  return { storage, data: all.map((data) => withTearWarning(withEnclosingBackup(data, all), all)) };
}

function choose(name: string, location: StorageLocation, inputs: Inputs): Choice {
  const { listings, claims, cluster, untilMs } = inputs;
  const listing = listings.get(name);
  if (listing === undefined) return { problem: "It was not backed up." };
  if (typeof listing === "string") return { problem: listing, hadBackup: true };
  const subject = { volume: location.source ?? name, claim: claims.get(name) };
  // Another cluster may use the same repository and names.
  const isSameData = (backup: BackupView) =>
    location.backup
      ? backup.lineage === location.backup.lineage
      : backup.cluster === cluster && backup.volume === subject.volume;
  const related = listing.filter((backup) => !isBackupOf(subject, backup) || isSameData(backup));
  try {
    const request = { ...subject, location, repository: "Its repository", atMs: untilMs };
    const choice = chooseBackup(related, request);
    const shortfall = describeShortfall(related, choice.backup, request);
    return { ...choice, ...(shortfall && { shortfall }) };
  } catch (error) {
    if (codeOf(error) === undefined) throw error;
    const hadBackup = codeOf(error) !== "not_found" || location.backup?.success !== undefined;
    return { problem: messageOf(error), hadBackup };
  }
}

function inspectTarget(
  { name, location, backup }: Omit<PlannedData, "target">,
  { target }: Inputs,
): Pick<PlannedData, "target" | "targetNode"> {
  const { locations = [] } = target.storage.find((record) => record.name === name) ?? {};
  const lineage = (backup ?? location.backup)?.lineage;
  const onMembers = locations.filter(({ lost }) => lost === undefined || lost === "missing");
  const same =
    onMembers.find((known) => lineage && known.backup?.lineage === lineage) ??
    onMembers.find(({ identity }) => identity && identity === location.identity);
  if (same !== undefined) {
    const disk = target.disks.find((found) => found.name === name && found.nodeId === same.nodeId);
    const targetNode = same.nodeName;
    if (disk === undefined) return { target: same.lost ? "other" : "unconfirmed", targetNode };
    if (disk.status !== "empty") return { target: disk.status, targetNode };
    return { target: backup && !backup.isEmpty ? "missing" : "present", targetNode };
  }
  if (location.slot === perNodeSlot && !target.nodes.some(({ id }) => id === location.nodeId))
    return { target: "no_node" };
  return {
    target: locations.length === 0 || awaitsRestore(locations, location) ? "vacant" : "other",
  };
}

export function awaitsRestore(current: SavedRecord["locations"], saved: StorageLocation): boolean {
  return current.some(({ lost, nodeId }) => lost === "restored" && nodeId === saved.nodeId);
}

/** The data of a global service goes to the node of the same name. */
function withNewNodes(record: SavedRecord, { target }: Inputs): SavedRecord {
  const locations = record.locations.map((location) => {
    if (location.slot !== perNodeSlot || !location.backup?.success) return location;
    const node = target.nodes.find(({ name }) => name === location.nodeName);
    return node ? { ...location, nodeId: node.id as NodeId } : location;
  });
  return { ...record, locations };
}

/** A directory's own backup is better if it is newer, or if its writers were stopped for it. */
function withEnclosingBackup(data: PlannedData, all: readonly PlannedData[]): PlannedData {
  const { name, location, target, targetNode, backup: own } = data;
  const outer = findEnclosing(data, all);
  if (outer?.backup === undefined) return data;
  // The backup of the outer directory is not loaded, because it would replace files that exist.
  if (target === "missing" && outer.target !== "missing") {
    if (own) return data;
    const problem = `It is only in backup ${outer.backup.id} of ${outer.name}, which still exists. Restore that with --as NAME, and copy the files.`;
    return { ...data, problem, hadBackup: true };
  }
  if (own && (own.method !== "live" || isMadeAfter(own, outer.backup))) return data;
  const isPresent = target === "other" && outer.target === "present";
  return {
    name,
    location,
    target: isPresent ? "present" : target,
    ...(targetNode && { targetNode }),
    backup: outer.backup,
    within: outer.name,
  };
}

/** The outermost directory with a backup that had this one inside it. */
export function findEnclosing({ name, location }: PlannedData, all: readonly PlannedData[]) {
  if (!name.startsWith("/")) return undefined;
  return all.find(
    (outer) =>
      outer.backup &&
      outer.location.nodeId === location.nodeId &&
      isInsideDirectory(outer.name, name),
  );
}

/**
 * The other data that must be on the same node, because services use it together, also indirectly.
 * The cluster cannot tell that from its mounts if those services are down.
 */
export function findTiedData(data: PlannedData, all: readonly PlannedData[]): PlannedData[] {
  const neighbours = all.filter(({ location }) => location.nodeId === data.location.nodeId);
  const tied = new Set([data]);
  for (const member of tied) {
    for (const other of neighbours) if (areTied(member, other)) tied.add(other);
  }
  tied.delete(data);
  return [...tied];
}

function areTied(a: PlannedData, b: PlannedData): boolean {
  if (a.within === b.name || b.within === a.name) return true;
  // A slot that was scaled down has no users.
  if (a.location.users.length + b.location.users.length === 0)
    return (
      a.location.slot > 1 &&
      a.location.slot === b.location.slot &&
      a.backup?.namespace === b.backup?.namespace
    );
  return a.location.users.some((user) => b.location.users.includes(user));
}

/** The last backup of each piece of data that was created after the state was saved. */
export function findUnrecordedBackups(
  backups: readonly BackupView[],
  planned: readonly PlannedData[],
  inputs: Inputs,
): readonly BackupView[] {
  const recorded = inputs.storage.flatMap(({ locations }) => locations);
  const known = new Set([...recorded, ...planned].map(({ backup }) => backup?.lineage));
  const later = selectAfterState(backups, inputs).filter(({ lineage }) => !known.has(lineage));
  return [...new Map(later.map((backup) => [backup.lineage, backup])).values()];
}

/** The backups that the saved state's cluster made after that state, until the chosen time. */
function selectAfterState(backups: readonly BackupView[], inputs: Inputs): readonly BackupView[] {
  const own = backups.filter(({ cluster }) => cluster === inputs.cluster);
  // Only the backups of one volume are in order: the others may be from another repository.
  return [...Map.groupBy(own, ({ volume }) => volume).values()]
    .flatMap((series) => selectUntil(series, inputs.untilMs))
    .filter((backup) => isMadeAfter(backup, inputs));
}

/** Adds the replicas that first wrote after the state was saved, which would otherwise start empty. */
function withLaterData(record: SavedRecord, inputs: Inputs): SavedRecord {
  const listing = inputs.listings.get(record.name);
  if (typeof listing !== "object") return record;
  const known = record.locations.filter(({ hasData }) => hasData);
  const slots = selectAfterState(listing, inputs)
    .filter(({ volume }) => volume === record.name)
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
      backup &&
      data.backup &&
      isMadeAfter(backup, data.backup),
  );
  if (later === undefined) return data;
  const tear = `it is older than the backup of ${later.name}, which is used with it`;
  return { ...data, warning: data.warning ? `${data.warning}; ${tear}` : tear };
}
