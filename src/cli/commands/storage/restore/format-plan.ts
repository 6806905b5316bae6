// Words what a restore will do, and what it has done.

import { escapeControls } from "../../../../lib/escape-controls.ts";
import { formatLocalTime } from "../../../../lib/format-time.ts";
import { formatDuration } from "../../../../lib/units.ts";
import { withoutPin } from "../../../../model/spec/index.ts";
import type { Restore, RestoredData } from "../../../../model/state/backups/restore-record.ts";
import {
  continueRestoreCommand,
  isDeletedFirst,
  restoreProjectCommand,
} from "../../../../model/state/backups/restores.ts";
import { findProjectOf, type NamedData } from "../../../session/resolve-data.ts";

export function describeOrigin({ undoes }: Restore, data: RestoredData, nowMs: number): string {
  const { repository, id, atMs, source, volume } = data;
  const time = formatLocalTime(atMs, nowMs);
  if (data.point !== undefined) return `the restore point of ${time}`;
  if (undoes !== undefined) return `the data that was replaced on ${time}`;
  const whose = source === volume ? "" : `${source}'s `;
  return `${whose}${repository ? "backup" : "snapshot"} ${id} of ${time}`;
}

/** The clients that the restore stops, and therefore starts again. */
export function listRestarted({ clients }: Restore): string[] {
  return clients.filter(({ staysStopped }) => !staysStopped).map(({ key }) => key);
}

export function describePlan(restore: Restore, nowMs: number): string {
  const { data, databases, migrations } = restore;
  const lines = data.flatMap((each) => describeChange(restore, each, nowMs));
  if (restore.release)
    lines.unshift(`${restore.scope} goes back to release ${restore.release.to}.`);
  if (restore.release || data.some(({ point }) => point))
    lines.push(describeSetAside(restore, nowMs));
  for (const { key, revision, staysStopped } of databases) {
    const change = revision && ` with revision ${revision.to} (${withoutPin(revision.image)})`;
    lines.push(`${key} ${staysStopped ? "starts" : "restarts"}${change ?? ""}.`);
  }
  const clients = listRestarted(restore);
  const hasOneDatabase = databases.length > 0 && restore.scope === undefined;
  const period = hasOneDatabase ? "until it is healthy" : "meanwhile";
  if (clients.length > 0) lines.push(`These are stopped ${period}: ${clients.join(", ")}.`);
  if (migrations.length > 0)
    lines.push(`These migrations run again: ${migrations.map(({ key }) => key).join(", ")}.`);
  if (restore.isServer && data.some(({ source, volume }) => source !== volume))
    lines.push("The database's accounts and passwords become those of the backup.");
  return `${[...lines, ...describePresentData(restore)].join("\n")}\n`;
}

function describeSetAside({ data }: Restore, nowMs: number): string {
  const ageMs = nowMs - Math.min(...data.map(({ atMs }) => atMs));
  return `That sets aside the writes of the last ${formatDuration(ageMs)}.`;
}

function describeChange(restore: Restore, data: RestoredData, nowMs: number): string[] {
  const { volume, node, dump } = data;
  if (data.isEmptied)
    return [`${volume} is a cache or a queue without a backup, and starts empty.`];
  const change = `${volume} on ${node} goes back to ${describeOrigin(restore, data, nowMs)}.`;
  if (dump === undefined) return [change];
  return [
    change,
    `Its files were read while in use, so the dump ${escapeControls(dump.file)} replaces the database.`,
  ];
}

function describePresentData({ data, keepMs, deletesFirst }: Restore): string[] {
  const replaced = data.filter(({ hadData }) => hadData);
  if (replaced.length === 0) return [];
  if (replaced.every(({ group }) => group !== undefined))
    return ["The present data is kept as a snapshot."];
  if (deletesFirst)
    return [
      "The present data is backed up and deleted. The services stay stopped during that and the download.",
    ];
  if (keepMs === undefined)
    return ["Once the restore has succeeded, the present data is permanently deleted."];
  return [
    `The present data is kept for ${keepMs / 86_400_000} days, or until its disk is nearly full.`,
  ];
}

type Restored = {
  readonly volume: string;
  readonly as: string | undefined;
  /** The volumes that the plan fills. */
  readonly restored: readonly string[];
};

/** Names the data of a volume's project that its restore leaves as it is. */
export function describeOtherData(
  records: NamedData["records"],
  { volume, as, restored }: Restored,
) {
  const source = findProjectOf(records, volume);
  const target = as === undefined ? source : findProjectOf(records, as);
  const others = target?.volumes.filter((name) => !restored.includes(name)) ?? [];
  if (source === undefined || target === undefined || others.length === 0) return "";
  const copy = target.name === source.name ? "" : ` --as ${target.name}`;
  return `warning: ${others.join(", ")} will not go back with it. To restore the whole project: ${restoreProjectCommand(source.name)}${copy}\n`;
}

export function describeResult(restore: Restore, nowMs: number): string {
  const lines = restore.data.map((data) => {
    if (data.isEmptied) return `emptied ${data.volume}\n`;
    const how = data.dump ? ", and loaded its dump" : "";
    return `restored ${data.volume} on ${data.node} from ${describeOrigin(restore, data, nowMs)}${how}\n`;
  });
  const release = restore.release
    ? `${restore.scope}: back to release ${restore.release.to}\n`
    : "";
  return lines.join("") + release;
}

/** The id from which a further restore brings back what this one has replaced. */
export function findUndoId(restore: Restore): string | undefined {
  const [first] = listUndoable(restore);
  return first && (restore.deletesFirst ? first.savedAs?.id : restore.id);
}

function listUndoable(restore: Restore): readonly RestoredData[] {
  const isKept = ({ hadData }: RestoredData) => hadData && restore.keepMs !== undefined;
  return restore.data.filter((data) => isKept(data) || isDeletedFirst(restore, data));
}

export function describeUndo(restore: Restore): string {
  const id = findUndoId(restore);
  if (id === undefined) return "";
  const command = continueRestoreCommand({ ...restore, data: listUndoable(restore) });
  return `to undo this: ${command} --snapshot ${id}${restore.deletesFirst ? " --delete-first" : ""}\n`;
}
