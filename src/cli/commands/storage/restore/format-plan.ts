// Words what the restore of a database will do, and what it has done.

import { escapeControls } from "../../../../lib/escape-controls.ts";
import { formatLocalTime } from "../../../../lib/format-time.ts";
import { withoutPin } from "../../../../model/spec/index.ts";
import type { Restore, RestoredData } from "../../../../model/state/backups/restore-record.ts";

export function describeOrigin(
  { repository, id, atMs, source, volume }: RestoredData,
  nowMs: number,
) {
  const whose = source === volume ? "" : `${source}'s `;
  return `${whose}${repository ? "backup" : "snapshot"} ${id} of ${formatLocalTime(atMs, nowMs)}`;
}

/** The clients that the restore stops, and therefore starts again. */
export function listRestarted({ clients }: Restore): string[] {
  return clients.filter(({ staysStopped }) => !staysStopped).map(({ key }) => key);
}

export function describePlan(restore: Restore, nowMs: number): string {
  const { data, databases, migrations } = restore;
  const lines = data.map(
    (each) => `${each.volume} on ${each.node} goes back to ${describeOrigin(each, nowMs)}.`,
  );
  for (const { dump } of data) {
    if (dump === undefined) continue;
    lines.push(
      `Its files were read while in use, so the dump ${escapeControls(dump.file)} replaces the database.`,
    );
  }
  for (const { key, revision, staysStopped } of databases) {
    const change = revision && ` with revision ${revision.to} (${withoutPin(revision.image)})`;
    lines.push(`${key} ${staysStopped ? "starts" : "restarts"}${change ?? ""}.`);
  }
  const clients = listRestarted(restore);
  if (clients.length > 0)
    lines.push(`These are stopped until it is healthy: ${clients.join(", ")}.`);
  if (migrations.length > 0)
    lines.push(`These migrations run again: ${migrations.map(({ key }) => key).join(", ")}.`);
  if (data.some(({ source, volume }) => source !== volume))
    lines.push("The database's accounts and passwords become those of the backup.");
  const replaced = data.filter(({ hadData }) => hadData);
  if (replaced.some(({ group }) => group === undefined))
    lines.push("Once the restore has succeeded, the present data is permanently deleted.");
  else if (replaced.length > 0) lines.push("The present data is kept as a snapshot.");
  return `${lines.join("\n")}\n`;
}

export function describeResult({ data }: Restore, nowMs: number): string {
  const lines = data.map((each) => {
    const how = each.dump ? ", and loaded its dump" : "";
    return `restored ${each.volume} on ${each.node} from ${describeOrigin(each, nowMs)}${how}\n`;
  });
  return lines.join("");
}
