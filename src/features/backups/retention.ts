// Decides which backups expire.

import type { BackupView } from "../../api/contract/storage/volume-backups.ts";
import type { Keep } from "../../model/spec/storage/backup-keep.ts";
import {
  periods,
  selectAroundDrops,
  selectPeriodic,
  selectPlausible,
} from "../../model/spec/storage/retention.ts";
import { compareLogIndexes, type Position } from "./order.ts";
import { backupsInSeries, groupSets, hasSiblings, type Series } from "./volume-snapshot.ts";

/** Any time since `sinceMs` stays restorable. */
export type Retention = Pick<Keep, "thinning"> & { readonly sinceMs: number };
/** `spared` has the ids of the backups from before a database's updates, and of those being restored. */
export type SeriesRetention = Series &
  Retention & { readonly keepMs?: number; readonly spared?: readonly string[] };

type Placed = Position & { readonly cluster: string };

/** Limits what a clock that has jumped ahead, or a long outage, can expire. */
const minKept = 3;
/** A repository is pruned daily, so this lets it catch up after a missed run. */
const maxSpanPerRunMs = 2 * 86_400_000;

/** The backups of a series whose dates can be believed. */
function selectWellDated<Backup extends Position>(series: readonly Backup[]): readonly Backup[] {
  return selectPlausible(series.filter((backup) => !backup.isDateSuspect && !backup.isDatedAhead));
}

/**
 * Given one series in order, returns what is not needed to restore any time since `sinceMs`. That
 * time needs the last backup before it. A misdated backup is as young as the next well-dated one.
 */
export function expiredSnapshots<Backup extends Position>(
  series: readonly Backup[],
  sinceMs: number,
): readonly Backup[] {
  // The last of these, and the well-dated backups after it, make up the minimum.
  const candidates = selectWellDated(series).slice(0, 1 - minKept);
  const firstKept = candidates.findLast(({ atMs }) => atMs <= sinceMs);
  return firstKept === undefined ? [] : series.slice(0, series.indexOf(firstKept));
}

/**
 * The hourly, daily, weekly and monthly backups of a series. Misdated backups begin no period.
 * Any of them may really be the last of its period, so they stay with the backup before them.
 */
export function selectThinned<Backup extends Position>(
  series: readonly Backup[],
  thinning: Retention["thinning"],
): readonly Backup[] {
  if (thinning === undefined) return [];
  const wellDated = selectWellDated(series);
  const isWellDated = new Set(wellDated);
  const ends = new Set(selectPeriodic(wellDated, thinning));
  const isFilling = periods.some((period) => {
    const count = thinning[period] ?? 0;
    return selectPeriodic(wellDated, { [period]: count }).length < count;
  });
  // The period of the last good date may have ended, if only misdated backups follow it.
  const last = wellDated.at(-1);
  if (last !== undefined && last !== series.at(-1)) ends.add(last);
  const kept: Backup[] = [];
  // Misdated backups at the start may end a period for as long as the policy reaches back to them.
  let followsEnd = isFilling;
  let hasEarlierEnd = isFilling;
  for (const backup of series) {
    if (isWellDated.has(backup)) followsEnd = ends.has(backup);
    hasEarlierEnd ||= followsEnd;
    // One without a number is listed by its wrong date, so it may really follow any earlier end.
    const isUnplaced = backup.sequence === undefined && !isWellDated.has(backup);
    if (isUnplaced ? hasEarlierEnd : followsEnd) kept.push(backup);
  }
  return kept;
}

/** The backups of a series that a restore would use together with `others`, of another name. */
export function selectPreceding<Backup extends Placed>(
  series: readonly Backup[],
  others: readonly Placed[],
): readonly Backup[] {
  const wellDated = selectWellDated(series);
  return others.flatMap((other) => {
    const byDate = wellDated.findLast(({ atMs }) => atMs <= other.atMs);
    const byLog = series.findLast((backup) => (compareLogIndexes(backup, other) ?? 0) < 0);
    // With one index, either may have been made first.
    const tied = series.filter((backup) => compareLogIndexes(backup, other) === 0);
    return [byDate, byLog, ...tied].filter((backup) => backup !== undefined);
  });
}

/**
 * The oldest of `expired` that one run may delete from a series: two days of backups or a tenth of
 * the series, whichever is more, and never more than half. A wrong clock that nothing has detected
 * thereby takes days to erase a history.
 */
export function limitDeletions<Backup extends Position>(
  expired: readonly Backup[],
  seriesLength: number,
): readonly Backup[] {
  const wellDated = selectWellDated(expired);
  const endMs = (wellDated[0]?.atMs ?? 0) + maxSpanPerRunMs;
  const beyond = wellDated.find(({ atMs }) => atMs > endMs);
  const inSpan = beyond === undefined ? expired.length : expired.indexOf(beyond);
  const allowed = Math.max(inSpan, seriesLength / 10);
  return expired.slice(0, Math.ceil(Math.min(allowed, seriesLength / 2)));
}

/**
 * Finds the backups that are `due` for deletion, those of them that one run deletes as `expired`,
 * and those that are `spared` whatever their age. The latter keep the backups of their siblings. A
 * series that is thinned out also stays restorable with `states`, the thinned backups of the cluster's state.
 * The parts of a project's backup that have one retention stay or go together.
 */
export function planExpiry(
  backups: readonly BackupView[],
  retentions: readonly SeriesRetention[],
  states: readonly Placed[] = [],
) {
  const byInstant = Map.groupBy(backups, ({ atMs }) => atMs);
  const byVolume = Map.groupBy(backups, ({ volume }) => volume);
  const simultaneous = ({ atMs }: BackupView) => byInstant.get(atMs) ?? [];
  const sets = groupSets(backups);
  const setOf = ({ set }: BackupView) => (set === undefined ? undefined : sets.get(set));
  const plans = retentions.map((retention) => {
    const { volume, sinceMs, thinning } = retention;
    const own = backupsInSeries(byVolume.get(volume) ?? [], retention);
    // A restore prefers these, however long the backups of a sibling have failed.
    const complete = own.filter((backup) => hasSiblings(simultaneous(backup), backup));
    const whole = own.filter((backup) => setOf(backup)?.missing.length === 0);
    const dumps = own.map((backup) => ({ backup, bytes: backup.command?.bytes }));
    const spared = [
      ...own.filter(({ isEmpty }) => !isEmpty).slice(-1),
      ...own.filter(({ id }) => retention.spared?.includes(id)),
      ...selectAroundDrops(own),
      ...selectAroundDrops(dumps).map(({ backup }) => backup),
      ...selectThinned(own, thinning),
      ...complete.slice(-1),
      ...selectThinned(complete, thinning),
      ...whole.slice(-1),
      ...selectThinned(whole, thinning),
    ];
    const forState = thinning
      ? [complete, whole].flatMap((each) => selectPreceding(each, states))
      : [];
    const policy = JSON.stringify([retention.keepMs, thinning]);
    return { own, policy, old: expiredSnapshots(own, sinceMs), spared, forState };
  });
  const withSiblings = (backup: BackupView) =>
    simultaneous(backup).filter(
      (other) => other === backup || backup.siblings.includes(other.volume),
    );
  const spared = plans.flatMap((plan) => plan.spared);
  const kept = new Set(
    [...spared, ...plans.flatMap(({ forState }) => forState)].flatMap(withSiblings),
  );
  const policies = new Map(plans.flatMap(({ own, policy }) => own.map((each) => [each, policy])));
  const selectWholeSets = (chosen: readonly BackupView[]) => {
    const isChosen = new Set(chosen);
    const staysFor = (backup: BackupView, part: BackupView) =>
      !isChosen.has(part) && policies.get(part) === policies.get(backup);
    return chosen.filter((backup) => !setOf(backup)?.parts.some((part) => staysFor(backup, part)));
  };
  const due = selectWholeSets(plans.flatMap(({ old }) => old.filter((each) => !kept.has(each))));
  const isDue = new Set(due);
  const limited = plans.flatMap(({ own }) =>
    limitDeletions(
      own.filter((backup) => isDue.has(backup)),
      own.length,
    ),
  );
  return { due, expired: selectWholeSets(limited), spared };
}
