// Implements `skein volume snapshot` and `snapshots`.

import type { SnapshotView } from "../../../../api/contract/storage/replication.ts";
import { describeFutureDates } from "../../../../features/backups/order.ts";
import { formatIsoTime, formatLocalTime } from "../../../../lib/format-time.ts";
import { messageOf } from "../../../../lib/index.ts";
import { formatAge, formatTable } from "../../../output/table.ts";
import type { YesFlag } from "../../../session/confirm.ts";
import { confirmDestructive } from "../../../session/confirm-destructive.ts";
import type { NamedData } from "../../../session/resolve-data.ts";
import { type Session, show } from "../../../session/session.ts";
import {
  describeKeptData,
  describeProjectBackups,
  fetchProjectBackups,
  listReplaced,
  listRestorePoints,
  type StateRow,
} from "../restore/list-backups.ts";
import { type BackupSourceFlags, readBackupSource } from "../volume-backup.ts";
import { chooseSnapshotById, describeSnapshot } from "./choose-snapshot.ts";
import { requireOneVolume, resolveProtectedData, resolveVolume } from "./find-protected.ts";
import { formatGroup } from "./format-protection.ts";

const columns = ["ID", "TIME", "AGE", "KIND", "WHERE"];

/** `skein volume snapshot VOLUME` */
export async function takeSnapshot(session: Session, text: string): Promise<void> {
  const { client, signal } = session;
  const { volume, view } = await resolveVolume(session, text);
  const snapshot = await client.call("takeSnapshot", { params: { volume }, signal });
  const { id, nodes } = snapshot;
  const volumes = view ? formatGroup(view) : volume;
  show(session, snapshot, () => `took snapshot ${id} of ${volumes} on ${nodes.join(", ")}\n`);
  session.note(`it stays until you remove it: skein volume snapshot ${volume} --rm ${id}\n`);
}

/** `skein volume snapshot VOLUME --rm ID` */
export async function removeSnapshot(
  session: Session,
  text: string,
  flags: YesFlag & { readonly rm: string },
): Promise<void> {
  const { client, signal } = session;
  const { named, volume, view } = await resolveProtectedData(session, text);
  if (listReplaced(named).some(({ id }) => id === flags.rm))
    return await removeReplacedData(session, named, flags);
  const point = listRestorePoints(named).find(({ id }) => id === flags.rm);
  if (point !== undefined) return await removeRestorePoint(session, point, flags);
  requireOneVolume(named);
  const snapshots = await fetchSnapshots(session, volume);
  const snapshot = chooseSnapshotById({ volume, snapshots, nowMs: session.now() }, flags.rm);
  const subject = `${describeSnapshot(snapshot, session.now())} of ${view ? formatGroup(view) : volume}`;
  const loss = snapshot.isAbandoned ? ", with writes that the current data lacks" : "";
  await confirmDestructive(session, flags, "permanently deletes", () =>
    snapshot.kind === "automatic" ? [] : [`${subject}${loss}`],
  );
  await client.call("removeSnapshot", { params: { volume, snapshot: snapshot.id }, signal });
  show(session, snapshot, () => `removed ${subject}\n`);
}

async function removeRestorePoint(
  session: Session,
  { volume, id, release }: ReturnType<typeof listRestorePoints>[number],
  flags: YesFlag,
): Promise<void> {
  const { client, signal } = session;
  const subject = `the restore point ${id}, with all data from before release ${release}`;
  await confirmDestructive(session, flags, "permanently deletes", () => [subject]);
  await client.call("removeReplacedData", { params: { volume, id }, signal });
  show(session, { id }, () => `removed ${subject}\n`);
}

async function removeReplacedData(
  session: Session,
  named: NamedData,
  flags: YesFlag & { readonly rm: string },
): Promise<void> {
  const { client, signal } = session;
  const { rm: id } = flags;
  const copies = listReplaced(named).filter((replaced) => replaced.id === id);
  const volumes = [...new Set(copies.map(({ volume }) => volume))];
  const subject = `the data of ${volumes.join(", ")} that restore ${id} has replaced`;
  await confirmDestructive(session, flags, "permanently deletes", () => [subject]);
  for (const volume of volumes)
    await client.call("removeReplacedData", { params: { volume, id }, signal });
  show(session, { id, volumes }, () => `removed ${subject}\n`);
}

async function listProjectBackups(session: Session, named: NamedData, flags: BackupSourceFlags) {
  const backups = await fetchProjectBackups(session, named, await readBackupSource(session, flags));
  const states = [...describeProjectBackups(backups), ...describeKeptData(named, session.now())];
  show(
    session,
    { backups, replaced: listReplaced(named), restorePoints: listRestorePoints(named) },
    () =>
      formatTable(
        columns,
        states.map((state) => toRow(state, session.now())),
      ),
  );
}

function toRow({ id, atMs, kind, where }: StateRow, nowMs: number): string[] {
  return [id, formatLocalTime(atMs, nowMs), formatAge(formatIsoTime(atMs), nowMs), kind, where];
}

/** `skein volume snapshots VOLUME` */
export async function listSnapshots(
  session: Session,
  text: string,
  flags: BackupSourceFlags,
): Promise<void> {
  const { client, signal } = session;
  const { named, isGroup, volume, view, hasOnlyBackups } = await resolveProtectedData(
    session,
    text,
  );
  if (isGroup) return await listProjectBackups(session, named, flags);
  // Data without a pool or backups has nothing else to list.
  const hasOnlyKept = !view && !hasOnlyBackups && describeKeptData(named, session.now()).length > 0;
  if (hasOnlyKept && flags.from === undefined)
    return await listProjectBackups(session, named, flags);
  const isOnlyBackups = !!(flags.from ?? flags.secret ?? flags.secretFile) || hasOnlyBackups;
  const snapshots = isOnlyBackups ? [] : await fetchSnapshots(session, volume);
  const body = await readBackupSource(session, flags);
  const fetchBackups = () =>
    client
      .call("listVolumeBackups", { params: { volume }, body, signal })
      .catch((error: unknown) => {
        if (isOnlyBackups || signal.aborted) throw error;
        session.note(`warning: the backups are not listed: ${messageOf(error)}\n`);
        return undefined;
      });
  const stored = isOnlyBackups || view?.backup ? await fetchBackups() : undefined;
  const { repository = "", backups = [] } = stored ?? {};
  const times = (at: string) => [formatLocalTime(at, session.now()), formatAge(at, session.now())];
  const rows = snapshots.map(({ id, at, kind, isAbandoned, nodes }) => [
    id,
    ...times(at),
    isAbandoned && kind !== "diverged" ? `${kind} (abandoned)` : kind,
    nodes.join(", "),
  ]);
  const differing = (["replica", "lineage", "cluster"] as const).filter((key) =>
    backups.some((each) => each[key] !== backups[0]?.[key]),
  );
  for (const each of backups) {
    const origin = differing.map((key) => `${key} ${each[key]}`);
    const remarks = [each.isEmpty && "empty", each.command?.dump && "with a dump"].filter(Boolean);
    const kind = ["backup", ...remarks, ...origin].join(", ");
    rows.push(toRow({ ...each, kind, where: repository }, session.now()));
  }
  rows.push(...describeKeptData(named, session.now()).map((state) => toRow(state, session.now())));
  const future = describeFutureDates(backups);
  if (future) session.note(`warning: ${future}\n`);
  show(
    session,
    {
      snapshots,
      ...stored,
      replaced: listReplaced(named),
      restorePoints: listRestorePoints(named),
    },
    () => formatTable(columns, rows),
  );
}

export async function fetchSnapshots(
  { client, signal, note }: Session,
  volume: string,
): Promise<readonly SnapshotView[]> {
  const list = await client.call("listSnapshots", { params: { volume }, signal });
  for (const { node, message } of list.unanswered)
    note(`warning: the snapshots on ${node} are not listed: ${message}\n`);
  return list.snapshots;
}
