// A snapshot in a restic repository, and which snapshots have expired.

import { z } from "zod";
import { parseIsoTime } from "../../lib/format-time.ts";

export type RepositorySnapshot = {
  /** The short form that restic prints. */
  readonly id: string;
  readonly atMs: number;
  /** Names what was backed up, since data moves between hosts. */
  readonly host: string;
  /** Stored as `KEY=VALUE`. */
  readonly tags: Readonly<Record<string, string>>;
};

/** The output of `restic snapshots --json`, which may include the snapshots of other programs. */
export const snapshotListSchema = z.array(
  z
    .object({
      id: z.string(),
      time: z.string(),
      hostname: z.string().default(""),
      tags: z.array(z.string()).default([]),
    })
    .transform(
      ({ id, time, hostname, tags }): RepositorySnapshot => ({
        id: id.slice(0, 8),
        atMs: parseIsoTime(time),
        host: hostname,
        tags: Object.fromEntries(new URLSearchParams(tags.join("&"))),
      }),
    ),
);

/** Limits what a clock that has jumped ahead, or a long outage, can expire at once. */
const minKept = 3;

/**
 * Given one series, oldest first, returns what is not needed to restore any time since `sinceMs`.
 * That time needs the last snapshot before it.
 */
export function expiredSnapshots<Snapshot extends { readonly atMs: number }>(
  series: readonly Snapshot[],
  sinceMs: number,
): readonly Snapshot[] {
  return series.slice(0, -minKept).filter((_, i) => (series[i + 1]?.atMs ?? Infinity) <= sinceMs);
}
