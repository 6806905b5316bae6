// The rows of `skein volume snapshots` for a project's backups, its restore points, and the data
// that restores have replaced.

import { hasReason } from "../../../../api/contract/problem.ts";
import type { BackupSource, BackupView } from "../../../../api/contract/storage/volume-backups.ts";
import { formatLocalTime } from "../../../../lib/format-time.ts";
import { pluralize } from "../../../../lib/index.ts";
import type { NamedData } from "../../../session/resolve-data.ts";
import type { Session } from "../../../session/session.ts";

/** A restore from `id` returns to it. */
export type StateRow = {
  readonly id: string;
  readonly atMs: number;
  readonly kind: string;
  readonly where: string;
};

export function listReplaced({ volumes, records }: NamedData) {
  return records
    .filter(({ name }) => volumes.includes(name))
    .flatMap(({ name: volume, replaced = [] }) => replaced.map((kept) => ({ ...kept, volume })));
}

export function listRestorePoints({ volumes, records }: NamedData) {
  return records
    .filter(({ name }) => volumes.includes(name))
    .flatMap(({ name: volume, restorePoints = [] }) =>
      restorePoints.map((point) => ({ ...point, volume })),
    );
}

/** One row for each restore point, and for each restore. */
export function describeKeptData(named: NamedData, nowMs: number): StateRow[] {
  const points = [...Map.groupBy(listRestorePoints(named), ({ id }) => id)].map(([id, parts]) => {
    const [{ atMs, release } = { atMs: 0, release: 0 }] = parts;
    const where = [...new Set(parts.map(({ node }) => node))].join(", ");
    return { id, atMs, kind: `restore point, before release ${release}`, where };
  });
  return [...points, ...describeReplaced(named, nowMs)];
}

function describeReplaced(named: NamedData, nowMs: number): StateRow[] {
  return [...Map.groupBy(listReplaced(named), ({ id }) => id)].map(([id, copies]) => {
    const [{ atMs, untilMs } = { atMs: 0, untilMs: 0 }] = copies;
    const kind = `replaced, kept until ${formatLocalTime(untilMs, nowMs)}`;
    return { id, atMs, kind, where: [...new Set(copies.map(({ node }) => node))].join(", ") };
  });
}

export async function fetchProjectBackups(
  { client, signal }: Session,
  { volumes }: NamedData,
  body: BackupSource,
) {
  const all: (BackupView & { readonly repository: string })[] = [];
  for (const volume of volumes) {
    try {
      const request = { params: { volume }, body, signal };
      const { repository, backups } = await client.call("listVolumeBackups", request);
      all.push(...backups.map((backup) => ({ ...backup, repository })));
    } catch (error) {
      // Some data of a project may have no repository.
      if (!hasReason(error, "no_backup") || body.from !== undefined) throw error;
    }
  }
  return all;
}

/** One row for each backup of the project. Those of earlier releases have one volume each. */
export function describeProjectBackups(
  all: Awaited<ReturnType<typeof fetchProjectBackups>>,
): StateRow[] {
  const total = new Set(all.map(({ volume }) => volume)).size;
  const rows = [...Map.groupBy(all, ({ set, id }) => set ?? id).values()].flatMap((parts) => {
    const [first] = parts;
    if (first === undefined) return [];
    const volumes = [...new Set(parts.map(({ volume }) => volume))];
    const content = volumes.length === total ? pluralize(total, "volume") : volumes.join(", ");
    return {
      id: first.id,
      atMs: first.atMs,
      kind: `backup of ${content}`,
      where: first.repository,
    };
  });
  return rows.sort((a, b) => a.atMs - b.atMs);
}
