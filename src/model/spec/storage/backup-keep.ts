// The `keep` setting of backups, as Compose files, storage classes and the CLI write it.

import { durationLiteral, formatDuration, parseDuration } from "../../../lib/units.ts";
import { minBackupKeepMs } from "./protection-defaults.ts";
import type { BackupSpec } from "./protection-spec.ts";
import { periods } from "./retention.ts";

export type Keep = Pick<BackupSpec, "keepMs" | "thinning">;

const dayMs = 86_400_000;
/** `forever` is stored as a thousand years. */
const foreverMs = 365_000 * dayMs;

export const foreverKeep: Keep = { keepMs: foreverMs };

export const keepSyntax =
  "a duration such as 30d, a list such as 2d,daily=14,weekly=8,monthly=12, or forever";

export function keepsForever({ keepMs }: Keep): boolean {
  return keepMs >= foreverMs;
}

export function parseKeep(text: string): Keep | undefined {
  if (text === "forever") return { keepMs: foreverMs };
  const terms = text.split(",").map((term) => term.trim());
  const [duration, surplus] = terms.filter((term) => !term.includes("="));
  const durationMs = duration === undefined ? minBackupKeepMs : parseDuration(duration);
  if (durationMs === undefined || surplus !== undefined) return undefined;
  const thinning: NonNullable<Keep["thinning"]> = {};
  for (const term of terms.filter((term) => term !== duration)) {
    const [, name, count] = /^(\w+)=([1-9]\d{0,5})$/.exec(term) ?? [];
    const period = periods.find((known) => known === name);
    if (period === undefined || period in thinning) return undefined;
    thinning[period] = Number(count);
  }
  if (durationMs >= foreverMs) return { keepMs: foreverMs };
  return { keepMs: durationMs, ...(Object.keys(thinning).length > 0 && { thinning }) };
}

/** The inverse of {@link parseKeep}. */
export function keepLiteral(keep: Keep): string {
  if (keepsForever(keep)) return "forever";
  const { keepMs } = keep;
  const duration = keepMs % dayMs === 0 ? `${keepMs / dayMs}d` : durationLiteral(keepMs);
  return [duration, ...listCounts(keep).map(({ period, count }) => `${period}=${count}`)].join();
}

/** As `2 days, and 14 daily, 12 monthly`. */
export function formatKeep(keep: Keep): string {
  if (keepsForever(keep)) return "forever";
  const counts = formatCounts(keep);
  return formatDuration(keep.keepMs) + (counts && `, and ${counts}`);
}

/** Says what a change of the setting deletes, if anything. */
export function describeShorterKeep(before: Keep, after: Keep): string | undefined {
  if (keepsForever(after)) return undefined;
  const hasFewer = listCounts(before).some(
    ({ period, count }) => (after.thinning?.[period] ?? 0) < count,
  );
  if (after.keepMs >= before.keepMs && !hasFewer) return undefined;
  const counts = formatCounts(after);
  return `backups older than ${formatDuration(after.keepMs)} will be deleted${counts && `, except ${counts}`}.`;
}

/** The shortest setting that keeps everything that either of the two keeps. */
export function mergeKeeps(a: Keep, b: Keep): Keep {
  if (keepsForever(a) || keepsForever(b)) return foreverKeep;
  const thinning = { ...a.thinning };
  for (const { period, count } of listCounts(b))
    thinning[period] = Math.max(count, thinning[period] ?? 0);
  const keepMs = Math.max(a.keepMs, b.keepMs);
  return { keepMs, ...(Object.keys(thinning).length > 0 && { thinning }) };
}

function listCounts({ thinning }: Keep) {
  return periods.flatMap((period) => {
    const count = thinning?.[period];
    return count ? { period, count } : [];
  });
}

function formatCounts(keep: Keep): string {
  return listCounts(keep)
    .map(({ period, count }) => `${count} ${period}`)
    .join(", ");
}
