// Implements `skein restore --from URL --list`, which needs no daemon.

import type { BackupView } from "../../../api/contract/storage/volume-backups.ts";
import { orderStates } from "../../../client/backup/rebuild/read-state.ts";
import {
  parseStateSnapshots,
  type StateSnapshot,
} from "../../../features/backups/cluster-snapshots.ts";
import { describeFutureDates, selectUntil } from "../../../features/backups/order.ts";
import { describeUnreadable } from "../../../features/backups/repository-snapshot.ts";
import { parseVolumeBackups } from "../../../features/backups/volume-snapshot.ts";
import { formatIsoTime } from "../../../lib/format-time.ts";
import { formatBytes } from "../../../lib/units.ts";
import { openGivenRepository } from "../../backup/repository-secret.ts";
import { parseAtFlag } from "../../output/parse-time.ts";
import { formatTable } from "../../output/table.ts";
import { type Session, show } from "../../session/session.ts";
import type { RestoreFlags } from "./repository-restore.ts";

type State = Omit<StateSnapshot, "attachments">;

/** One backup of one thing. Those with the same `series` share a row. */
type Entry = Pick<State, "id" | "atMs" | "cluster" | "name"> & {
  readonly kind: string;
  readonly series: string;
  readonly notes?: string;
};

export async function listRepository(
  session: Session,
  { namespace, cluster = "", at, ...flags }: RestoreFlags & { readonly namespace?: string },
): Promise<void> {
  const { signal } = session;
  const untilMs = at === undefined ? Infinity : parseAtFlag(at, session.now());
  const { repository } = await openGivenRepository(session, flags);
  const { snapshots, unreadable } = await repository.openAndList({ signal });
  const allStates = parseStateSnapshots(snapshots).map(
    ({ attachments: _attachments, ...state }) => state,
  );
  const clusterId = allStates.findLast(({ name }) => name === cluster)?.cluster ?? cluster;
  const isSelected = (backup: State | BackupView) => backup.cluster.startsWith(clusterId);
  const states: State[] = [];
  for (const own of Map.groupBy(allStates.filter(isSelected), (state) => state.cluster).values())
    states.push(...selectUntil(await orderStates(session, repository, own), untilMs));
  const data = selectUntil(parseVolumeBackups(snapshots).filter(isSelected), untilMs).filter(
    (backup) => namespace === undefined || belongsTo(namespace, backup),
  );
  const entries = [
    ...states.flatMap((state) => toStateEntries(state, namespace)),
    ...data.map(toDataEntry),
  ];
  show(session, { states, data, unreadable }, () => formatEntries(entries));
  const future = describeFutureDates([...states, ...data]);
  if (future) session.note(`warning: ${future}\n`);
  if (unreadable.length === 0) return;
  session.note(`warning: ${describeUnreadable(repository.address, unreadable)}\n`);
  session.setExitCode(1);
}

/** Version 0.3 did not label backups with their namespace. */
function belongsTo(namespace: string, backup: BackupView): boolean {
  return backup.kind ? backup.namespace === namespace : backup.volume.startsWith(`${namespace}_`);
}

function toStateEntries(state: State, only: string | undefined): readonly Entry[] {
  const namespaces = state.namespaces?.active.filter((name) => name === (only ?? name)) ?? [];
  return [
    { ...state, kind: "cluster", series: "" },
    ...namespaces.map((name) => ({ ...state, kind: "namespace", name, series: name })),
  ];
}

function toDataEntry(backup: BackupView): Entry {
  const { kind = "volume", volume, replica, lineage, claim, bytes, isEmpty } = backup;
  const notes = [
    isEmpty ? "empty" : bytes !== undefined && formatBytes(bytes),
    claim && `claim ${claim}`,
    replica !== "1" && `replica ${replica}`,
    backup.method === "live" && "read in use",
    backup.command?.dump && `dump ${backup.command.dump}`,
  ];
  return {
    ...backup,
    kind: kind === "image" ? "anonymous" : kind,
    name: volume,
    series: `${volume} ${replica} ${lineage}`,
    notes: notes.filter(Boolean).join(", "),
  };
}

function formatEntries(entries: readonly Entry[]): string {
  const bySeries = Map.groupBy(entries, ({ cluster, series }) => `${cluster} ${series}`);
  const rows = [...bySeries.values()].flatMap(([first, ...later]) => {
    if (first === undefined) return [];
    const { cluster, kind, name, atMs, id, notes = "" } = later.at(-1) ?? first;
    const count = String(later.length + 1);
    return [
      [
        cluster.slice(0, 8),
        kind,
        name,
        count,
        formatIsoTime(first.atMs),
        formatIsoTime(atMs),
        id,
        notes,
      ],
    ];
  });
  return formatTable(["CLUSTER", "KIND", "NAME", "BACKUPS", "FIRST", "LAST", "ID", "NOTES"], rows);
}
