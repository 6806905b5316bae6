// Judges restores and retention by the true time and order, with rules of its own.

import { clusterHost } from "../../../src/features/backups/cluster-snapshots.ts";
import type { Keep } from "../../../src/model/spec/storage/backup-keep.ts";
import { type MadeBackup, type Site, volumes } from "./cluster.ts";

const hourMs = 3_600_000;
const periodsMs = { hourly: hourMs, daily: 24 * hourMs } as const;
const names = [clusterHost, ...volumes];

function seriesOf({ made }: Site, cluster: string, name: string): readonly MadeBackup[] {
  return made.filter((backup) => backup.cluster === cluster && backup.snapshot.host === name);
}

/** Invariant 7: a restore takes the backup that was made last. */
export function checkRestore(
  site: Site,
  cluster: string,
  chosen: ReadonlyMap<string, string | undefined>,
): void {
  for (const name of names) {
    const last = seriesOf(site, cluster, name).at(-1)?.snapshot.id;
    if (chosen.get(name) !== last)
      throw new Error(`invariant 7: a restore takes ${chosen.get(name)}, but ${last} is the last`);
  }
}

/** Invariant 8: retention keeps all that it would keep with a true clock. */
export function checkRetention(
  site: Site,
  { cluster, keep, deleted }: { cluster: string; keep: Keep; deleted: readonly string[] },
): void {
  const required = listRequired(site, cluster, keep);
  const foreign = site.made.filter((backup) => backup.cluster !== cluster);
  const lost = [...required, ...foreign].find(({ snapshot }) => deleted.includes(snapshot.id));
  if (lost) throw new Error(`invariant 8: ${lost.snapshot.id} expired, which a true clock keeps`);
  for (const name of names) {
    const series = seriesOf(site, cluster, name).map(({ snapshot }) => snapshot);
    const gone = series.filter(({ id }) => deleted.includes(id)).length;
    const left = series.filter((snapshot) => site.stored.includes(snapshot)).length;
    if (gone > left + 1)
      throw new Error(`invariant 8: one run deleted ${gone} backups of ${name}, and left ${left}`);
  }
}

/** Without thinning, a clock that has long been right leaves nothing else. */
export function checkExpired(site: Site, cluster: string, keep: Keep): void {
  const recentMs = site.trueMs - keep.keepMs - 6 * hourMs;
  for (const name of names) {
    const left = seriesOf(site, cluster, name)
      .slice(0, -3)
      .find(({ snapshot, trueMs }) => trueMs < recentMs && site.stored.includes(snapshot));
    if (left) throw new Error(`liveness: ${left.snapshot.id} never expires`);
  }
}

function listRequired(site: Site, cluster: string, keep: Keep): readonly MadeBackup[] {
  const required: MadeBackup[] = [];
  for (const name of names) {
    const series = seriesOf(site, cluster, name);
    const first = series.findLastIndex(({ trueMs }) => trueMs <= site.trueMs - keep.keepMs);
    const ends = listPeriodEnds(series, keep);
    required.push(...series.slice(Math.max(0, first)), ...series.slice(-3), ...ends);
    for (const end of ends) required.push(...listCompanions(site, end));
  }
  return required;
}

function listPeriodEnds(series: readonly MadeBackup[], { thinning }: Keep): readonly MadeBackup[] {
  return (["hourly", "daily"] as const).flatMap((period) => {
    const count = thinning?.[period];
    if (count === undefined) return [];
    const byPeriod = Map.groupBy(series, ({ trueMs }) => Math.floor(trueMs / periodsMs[period]));
    const completed = [...byPeriod.values()].slice(0, -1);
    return completed.slice(-count).flatMap((backups) => backups.slice(-1));
  });
}

/** A state keeps the volumes before it, and the reverse. Version 0.4 relates them only by date. */
function listCompanions(site: Site, end: MadeBackup): readonly MadeBackup[] {
  const others = end.snapshot.host === clusterHost ? volumes : [clusterHost];
  const before = others.flatMap(
    (name) => seriesOf(site, end.cluster, name).findLast(({ trueMs }) => trueMs < end.trueMs) ?? [],
  );
  const isNumbered = ({ snapshot }: MadeBackup) => "sequence" in snapshot.tags;
  return isNumbered(end) ? before.filter(isNumbered) : [];
}
