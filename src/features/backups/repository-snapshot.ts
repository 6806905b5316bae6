// A snapshot in a restic repository.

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
  /** The snapshot whose unchanged files restic took over, and so an earlier one. */
  readonly parent?: string | undefined;
  /** Its date is in the future of the host that has listed it. */
  readonly isDatedAhead?: boolean;
};

export type Listing = {
  /** In the order of their making, which their dates may contradict. */
  readonly snapshots: readonly RepositorySnapshot[];
  /** The ids of snapshots that are damaged or refused. Their hosts and times are unknown. */
  readonly unreadable: readonly string[];
};

/** The output of `restic snapshots --json`, which may include the snapshots of other programs. */
const snapshotListSchema = z.array(
  z
    .object({
      id: z.string(),
      time: z.string(),
      hostname: z.string().default(""),
      parent: z.string().optional(),
      tags: z.array(z.string()).default([]),
    })
    .transform(
      ({ id, time, hostname, parent, tags }): RepositorySnapshot => ({
        id: shortId(id),
        atMs: parseIsoTime(time),
        host: hostname,
        tags: Object.fromEntries(new URLSearchParams(tags.join("&"))),
        ...(parent && { parent: shortId(parent) }),
      }),
    ),
);

export function shortId(id: string): string {
  return id.slice(0, 8);
}

export function parseSnapshots(json: string): readonly RepositorySnapshot[] {
  return snapshotListSchema.parse(JSON.parse(json) ?? []);
}

export function describeUnreadable(address: string, ids: readonly string[]): string {
  const files = ids.slice(0, 5).map((id) => `snapshots/${id}*`);
  const more = ids.length > files.length ? ` and ${ids.length - files.length} more` : "";
  return `${address} has backups that cannot be read: ${files.join(", ")}${more}. Check the access to these files. If one is damaged, restore an earlier version of it, or delete it.`;
}

/** The number of a backup among those of its name, if it has one. */
export function sequenceOf(tags: RepositorySnapshot["tags"]): number | undefined {
  return parseCounter(tags["sequence"]);
}

export function parseCounter(tag: string | undefined): number | undefined {
  return tag !== undefined && /^\d{1,15}$/.test(tag) ? Number(tag) : undefined;
}
