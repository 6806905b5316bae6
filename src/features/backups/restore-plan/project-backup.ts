// Chooses one backup of a project: a backup of each of its volumes, from the same time if possible.

import { ApiError } from "../../../api/contract/index.ts";
import type { BackupView } from "../../../api/contract/storage/volume-backups.ts";
import { formatIsoTime } from "../../../lib/format-time.ts";
import { codeOf } from "../../../lib/index.ts";
import { type BackupRequest, chooseBackup, requireRecordedBackup } from "../choose-backup.ts";
import { isBackupOf } from "../claim-backups.ts";
import { isMadeAfter, selectUntil } from "../order.ts";
import { groupSets, hasSiblings } from "../volume-snapshot.ts";

/** One volume of one replica. `all` has its backups and those of its siblings, oldest first. */
export type Part = Omit<BackupRequest, "id" | "atMs"> & { readonly all: readonly BackupView[] };

type Wanted = {
  /** The project or service, for messages. */
  readonly name: string;
  /** The backup of any part. */
  readonly id?: string | undefined;
  readonly atMs?: number | undefined;
  readonly nowMs: number;
};

/** The backups that a part may get, oldest first. */
type Series = { readonly part: Part; readonly backups: readonly BackupView[] };

/** A part that had no backup at that time is not in `backups`. */
export function chooseProjectBackup(parts: readonly Part[], wanted: Wanted) {
  const { backups, warnings } =
    wanted.id === undefined ? chooseLatest(parts, wanted) : chooseById(parts, wanted);
  const chosen = [...backups.values()];
  const notes = [...new Set(warnings), describeDisagreement(chosen), describeUnused(chosen)];
  return { backups, warnings: notes.filter((note) => note !== undefined) };
}

function chooseLatest(parts: readonly Part[], wanted: Wanted) {
  const all = parts.map((part) => listOwnSeries(part, wanted));
  const warnings = all.map(({ warning }) => warning);
  const newest = findNewest(all.flatMap(({ backups }) => backups.at(-1) ?? []));
  if (newest === undefined) throw noBackupError(wanted);
  const complete = findNewest(
    all.flatMap(({ backups }) => backups.findLast((backup) => isComplete(all, backup)) ?? []),
  );
  if (complete === undefined)
    return { backups: collect(all, ({ backups }) => backups.at(-1)), warnings };
  const backups = collect(all, (series) => findCounterpart(series, complete));
  if (![...backups.values()].includes(newest))
    warnings.push(
      `later backups were skipped, because they lack some of the volumes. To use the last of them, add --snapshot ${newest.id}`,
    );
  return { backups, warnings };
}

/** Refuses whatever the restore of this volume alone would refuse, such as unrelated data. */
function listOwnSeries(part: Part, { atMs, nowMs }: Wanted) {
  const request = { ...part, atMs, nowMs };
  try {
    const { backup: last, warning } = chooseBackup(part.all, request);
    requireRecordedBackup(part.all, last, request);
    const related = listOwn(part, last).filter(({ lineage }) => lineage === last.lineage);
    const backups = selectUntil(related.slice(0, related.indexOf(last) + 1), atMs);
    return { part, backups, warning };
  } catch (error) {
    // Data whose backups have vanished must not pass for data that never had any.
    const recordedAtMs = part.location?.backup?.success?.atMs;
    const isExpected = recordedAtMs !== undefined && recordedAtMs <= (atMs ?? Infinity);
    if (codeOf(error) !== "not_found" || isExpected) throw error;
    return { part, backups: [], warning: undefined };
  }
}

function chooseById(parts: readonly Part[], wanted: Wanted) {
  const named = parts
    .flatMap((part) => part.all.filter((backup) => isBackupOf(part, backup)))
    .find(({ id }) => wanted.id?.startsWith(id));
  if (named === undefined) throw noBackupError(wanted);
  const all = parts.map((part) => ({ part, backups: listOwn(part, named) }));
  return { backups: collect(all, (series) => findCounterpart(series, named)), warnings: [] };
}

function listOwn(part: Part, { cluster }: BackupView): readonly BackupView[] {
  return part.all.filter(
    (backup) =>
      isBackupOf(part, backup) && backup.replica === part.replica && backup.cluster === cluster,
  );
}

/** Whether a backup's set has every part that it was meant to have, and that is still wanted. */
function isComplete(all: readonly Series[], { set, members = [] }: BackupView): boolean {
  if (set === undefined) return false;
  return all.every(({ part, backups }) => {
    const isMember = members.some(
      ({ volume, replica }) => volume === part.volume && replica === part.replica,
    );
    // Data that has never had a backup cannot be waited for.
    if (!isMember || backups.length === 0) return true;
    return backups.some((backup) => backup.set === set);
  });
}

function findCounterpart({ part, backups }: Series, anchor: BackupView): BackupView | undefined {
  if (backups.includes(anchor)) return anchor;
  const usable = backups.filter((backup) => hasSiblings(part.all, backup));
  const distanceOf = ({ atMs }: BackupView) => Math.abs(atMs - anchor.atMs);
  // Earlier releases have backed up the volumes of a project one after another, in any order.
  if (anchor.set === undefined) return usable.toSorted((a, b) => distanceOf(a) - distanceOf(b))[0];
  const own = backups.find(({ set }) => set === anchor.set);
  if (own !== undefined) return own;
  const earlier = usable.findLast(({ atMs }) => atMs <= anchor.atMs);
  // A later backup is better than none only if the data is lost.
  return earlier ?? (part.location?.lost ? usable[0] : undefined);
}

function collect(all: readonly Series[], choose: (series: Series) => BackupView | undefined) {
  const backups = new Map<Part, BackupView>();
  for (const series of all) {
    const backup = choose(series);
    if (backup !== undefined) backups.set(series.part, backup);
  }
  return backups;
}

function findNewest(backups: readonly BackupView[]): BackupView | undefined {
  let [newest] = backups;
  for (const backup of backups) if (newest && isMadeAfter(backup, newest)) newest = backup;
  return newest;
}

function describeDisagreement(chosen: readonly BackupView[]): string | undefined {
  if (chosen.length < 2) return undefined;
  const [set] = groupSets(chosen).values();
  const consequence = "so the volumes may not match, such as a row and its file";
  if (set?.parts.length === chosen.length)
    return set.consistency ? undefined : `the backup has no common instant, ${consequence}`;
  const times = chosen.map(({ atMs }) => atMs);
  const [first, last] = [Math.min(...times), Math.max(...times)];
  if (first === last) return undefined;
  return `the backups are from different times, between ${formatIsoTime(first)} and ${formatIsoTime(last)}, ${consequence}`;
}

/** The project may have lost a volume since the backup. */
function describeUnused(chosen: readonly BackupView[]): string | undefined {
  const names = new Set(chosen.flatMap(({ members = [] }) => members.map(({ volume }) => volume)));
  for (const { volume } of chosen) names.delete(volume);
  if (names.size === 0) return undefined;
  return `this backup was also of ${[...names].join(", ")}, which is not restored`;
}

function noBackupError({ name, id, atMs }: Wanted): ApiError {
  const until = atMs === undefined ? "" : ` until ${formatIsoTime(atMs)}`;
  return new ApiError(
    "not_found",
    `${name} has no backup${id === undefined ? until : ` ${id}`}. See: skein volume snapshots ${name}`,
    { reason: "no_backup" },
  );
}
