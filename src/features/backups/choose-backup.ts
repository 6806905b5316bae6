// Chooses the backup to restore, and refuses to guess between unrelated data.

import { ApiError } from "../../api/contract/index.ts";
import type { BackupView } from "../../api/contract/storage/volume-backups.ts";
import { formatIsoTime } from "../../lib/format-time.ts";
import { isFarAhead } from "../../lib/index.ts";
import { isOutdated } from "../../model/state/backups/volume-backups.ts";
import type { StorageLocation } from "../../model/state/index.ts";
import { type BackupSubject, isBackupOf } from "./claim-backups.ts";
import { describeFutureDates, selectUntil } from "./order.ts";
import { hasSiblings, replicaOf } from "./volume-snapshot.ts";

export type BackupRequest = BackupSubject & {
  readonly repository: string;
  /** The data whose backup is wanted, if the cluster knows of it. */
  readonly location: StorageLocation | undefined;
  readonly id?: string | undefined;
  readonly atMs?: number | undefined;
  readonly replica?: string | undefined;
};

type Choice = { readonly backup: BackupView; readonly warning?: string };

/** `all` has the backups of the volume and its siblings, in the order of their making. */
export function chooseBackup(all: readonly BackupView[], request: BackupRequest): Choice {
  const { volume, location, id, atMs } = request;
  const { replica = location && replicaOf(location) } = request;
  const candidates = all.filter((each) => {
    if (!isBackupOf(request, each)) return false;
    if (id !== undefined) return id.startsWith(each.id);
    return replica === undefined || each.replica === replica;
  });
  const matching = id === undefined ? selectUntil(candidates, atMs) : candidates;
  const series = narrowToOwn(matching, location);
  const backup = series.findLast((each) => hasSiblings(all, each)) ?? series.at(-1);
  if (backup === undefined) throw noBackupError({ ...request, replica });
  const failed = describeFailedAttempt(backup, location);
  const future = describeFutureDates(narrowToOwn(candidates, location));
  if (id !== undefined)
    return withWarnings(backup, [
      failed,
      backup.replica !== (replica ?? backup.replica) &&
        `backup ${backup.id} has the data of replica ${backup.replica}, not of replica ${replica}`,
      future,
    ]);
  const newest = new Map(series.map((each) => [describeSeries(each), each]));
  if (newest.size > 1)
    throw ambiguityError(`Unrelated data was backed up as ${volume}`, [...newest.values()]);
  const withFiles = matching.findLast(({ isEmpty }) => !isEmpty);
  if (backup.isEmpty && withFiles)
    throw ambiguityError(`The last backup of ${volume} has no files`, [withFiles, backup]);
  const other = matching.findLast(
    ({ lineage }) => lineage !== (location?.backup ?? backup).lineage,
  );
  return withWarnings(backup, [
    failed,
    atMs === undefined && describeLaterRestore(backup, location),
    backup.volume !== volume &&
      `backup ${backup.id} is of the claim's earlier volume ${backup.volume}`,
    other?.volume === volume && `${describeBackup(other)} is of other data than ${volume} had last`,
    backup !== series.at(-1) &&
      "later backups were skipped, because they lack a volume that is used with it",
    !hasSiblings(all, backup) &&
      `${backup.siblings.join(", ")} may have no backup of the same time`,
    future,
  ]);
}

/** A listing lacks the backups that were deleted or are unreadable, and only the record shows that. */
export function describeShortfall(
  all: readonly BackupView[],
  chosen: BackupView,
  { volume, location, atMs = Infinity }: Pick<BackupRequest, "volume" | "location" | "atMs">,
): string | undefined {
  const last = location?.backup?.success;
  if (last === undefined || last.id === chosen.id) return undefined;
  const position = all.findIndex(({ id }) => id === last.id);
  // Of a backup that is not listed, only the date is known.
  const isLater = position === -1 ? last.atMs > chosen.atMs : position > all.indexOf(chosen);
  const isWanted =
    position === -1 ? last.atMs <= atMs : selectUntil(all, atMs).some(({ id }) => id === last.id);
  if (!isLater || !isWanted) return undefined;
  return `The last recorded backup of ${volume}, ${last.id} of ${formatIsoTime(last.atMs)}, is missing, unreadable or incomplete. Backup ${chosen.id} of ${formatIsoTime(chosen.atMs)} is older.`;
}

/** Refuses to go back further than the operator expects. */
export function requireRecordedBackup(
  all: readonly BackupView[],
  chosen: BackupView,
  request: BackupRequest & { readonly nowMs: number },
): void {
  const { id, atMs, location } = request;
  if (id !== undefined || atMs !== undefined) return;
  const recorded = all.find((backup) => backup.id === location?.backup?.success?.id);
  if (recorded !== undefined) {
    // Dates alone order the backups that have no number.
    const mayBeOlder = chosen.sequence === undefined && isFarAhead(chosen.atMs, request.nowMs);
    if (!mayBeOlder || chosen.atMs <= recorded.atMs) return;
    throw ambiguityError(
      `Backup ${chosen.id} is dated in the future, and ${recorded.id} is the last recorded one`,
      [chosen, recorded],
    );
  }
  const shortfall = describeShortfall(all, chosen, request);
  if (shortfall)
    throw new ApiError(
      "conflict",
      `${shortfall} To restore it anyway, add --snapshot ${chosen.id}.`,
    );
}

function withWarnings(
  backup: BackupView,
  warnings: readonly (string | false | undefined)[],
): Choice {
  const warning = warnings.filter(Boolean).join("; ");
  return { backup, ...(warning && { warning }) };
}

/**
 * Only the record of lost data decides between lineages. Present data may be what a new cluster
 * or a reset has put in place of the data that the operator is looking for.
 */
function narrowToOwn(backups: readonly BackupView[], location: StorageLocation | undefined) {
  const related = backups.filter(({ lineage }) => lineage === location?.backup?.lineage);
  if (related.length === 0 || (related.length < backups.length && !location?.lost)) return backups;
  const own = related.filter(({ cluster }) => cluster === location?.backup?.cluster);
  return own.length > 0 ? own : related;
}

/** Deleting the backup of a failed attempt may have failed as well. */
function describeFailedAttempt(
  { id, atMs, lineage }: BackupView,
  location: BackupRequest["location"],
) {
  const { success, failure, sinceMs = 0 } = location?.backup ?? {};
  if (!failure || lineage !== location?.backup?.lineage) return undefined;
  return atMs > (success?.atMs ?? sinceMs) && atMs <= failure.atMs
    ? `backup ${id} is from an attempt that failed, and may lack files`
    : undefined;
}

/** The backup that follows a restore takes a minute, or waits for its schedule if it stops tasks. */
function describeLaterRestore({ id }: BackupView, location: BackupRequest["location"]) {
  return isOutdated(location?.backup) && id === location?.backup?.success?.id
    ? "the newest backup is from before the last restore or import, so it may have the data that was replaced then"
    : undefined;
}

function describeSeries({ replica, lineage, cluster }: BackupView): string {
  return `replica ${replica}, lineage ${lineage}, cluster ${cluster}`;
}

function describeBackup(backup: BackupView): string {
  const content = backup.isEmpty ? "empty, " : "";
  return `backup ${backup.id} of ${formatIsoTime(backup.atMs)} (${content}${describeSeries(backup)})`;
}

function ambiguityError(problem: string, choices: readonly BackupView[]): ApiError {
  const lines = choices.map((each) => `\n  ${describeBackup(each)}`);
  return new ApiError(
    "conflict",
    `${problem}. Choose a backup with --snapshot ID:${lines.join("")}`,
  );
}

function noBackupError({ volume, repository, id, atMs, replica }: BackupRequest): ApiError {
  const whose =
    replica === undefined || replica === "1" ? volume : `replica ${replica} of ${volume}`;
  const until = atMs === undefined ? "" : ` until ${formatIsoTime(atMs)}`;
  const which = id === undefined ? `of ${whose}${until}` : `${id} of ${volume}`;
  return new ApiError(
    "not_found",
    `${repository} has no backup ${which}. See: skein volume snapshots ${volume}`,
    { reason: "no_backup" },
  );
}
