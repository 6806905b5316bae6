// Shows which backups a shorter retention deletes, before the user confirms it.

import type { CoverageRow } from "../../api/contract/cluster/cluster-backup.ts";
import { planExpiry } from "../../features/backups/retention.ts";
import { backupsInSeries } from "../../features/backups/volume-snapshot.ts";
import { formatIsoTime } from "../../lib/format-time.ts";
import { codeOf, messageOf, pluralize } from "../../lib/index.ts";
import { formatKeep, type Keep } from "../../model/spec/storage/backup-keep.ts";
import type { Session } from "../session/session.ts";

/** Each listing reads the whole repository's index. */
const maxListedVolumes = 10;

export type KeepChange = { readonly before: Keep; readonly after: Keep };

/** Whole lines: the change, and for each volume the backups that expire. */
export async function previewExpiry(
  session: Session,
  volumes: readonly string[],
  { before, after }: KeepChange,
): Promise<string> {
  const lines = [`Backups are kept for ${formatKeep(after)} instead of ${formatKeep(before)}.`];
  for (const volume of volumes.slice(0, maxListedVolumes))
    lines.push(`  ${volume}: ${await describeExpiry(session, volume, after)}`);
  const unlisted = volumes.length - maxListedVolumes;
  if (unlisted > 0) lines.push(`  and the backups of ${pluralize(unlisted, "more volume")}`);
  return lines.map((line) => `${line}\n`).join("");
}

/** The names of the data that has backups in a repository. */
export function listVolumesIn(coverage: readonly CoverageRow[], repository: string): string[] {
  const rows = coverage.filter((row) => row.repository === repository && row.lastBackup !== null);
  return [...new Set(rows.map(({ volume }) => volume))];
}

async function describeExpiry(session: Session, volume: string, keep: Keep): Promise<string> {
  const { client, signal, now } = session;
  try {
    const request = { params: { volume }, body: {}, signal };
    const { backups } = await client.call("listVolumeBackups", request);
    const own = backups.filter((backup) => backup.volume === volume);
    // Only the present series of each replica expires.
    const latest = [...new Map(own.map((backup) => [backup.replica, backup])).values()];
    const retention = { sinceMs: now() - keep.keepMs, thinning: keep.thinning };
    const { due } = planExpiry(
      own,
      latest.map((series) => ({ ...series, ...retention })),
    );
    const total = pluralize(
      latest.flatMap((series) => backupsInSeries(own, series)).length,
      "backup",
    );
    if (due.length === 0) return `none of ${total} expires yet`;
    const times = due.map(({ atMs }) => atMs).sort((a, b) => a - b);
    const [first, last] = [times[0] ?? 0, times.at(-1) ?? 0].map((atMs) => formatIsoTime(atMs));
    return `${due.length} of ${total} will be deleted, from ${first} to ${last}`;
  } catch (error) {
    // The retention of a repository that is unreachable can still be changed.
    if (signal.aborted || codeOf(error) === undefined) throw error;
    return `its backups cannot be counted. ${messageOf(error)}`;
  }
}
