// Words the plan of a restore from a repository, and what it has left out.

import type { BackupView } from "../../api/contract/storage/volume-backups.ts";
import type { PlannedData } from "../../client/backup/plan-volumes.ts";
import type { SharedStorage } from "../../client/backup/rebuild/shared-storage.ts";
import { describeRemedies } from "../../client/backup/restore-storage.ts";
import { escapeControls } from "../../lib/escape-controls.ts";
import { formatIsoTime } from "../../lib/format-time.ts";
import { perNodeSlot } from "../../model/state/index.ts";

/** A clause for the plan of a restore, if the backup was read while in use. */
export function summarizeLiveRead({ method, command }: BackupView): string | undefined {
  if (method !== "live") return undefined;
  if (command?.dump === undefined) return "read while in use, so check a database in it";
  return `read while in use, with the dump ${escapeControls(command.dump)}`;
}

export function describePlan(data: PlannedData): string {
  return `  ${data.name} from ${data.location.nodeName}: ${describeSource(data)}\n`;
}

function describeSource(data: PlannedData) {
  const { location, target, targetNode, backup, problem, warning, within } = data;
  if (target === "present") return "still in the cluster, and kept as it is";
  if (target === "unconfirmed")
    return `recorded on ${targetNode}, which is down and cannot confirm that; left as it is`;
  if (target === "other") return "the cluster has other data in its place, which is kept";
  if (backup === undefined) {
    const startsEmpty = location.slot === perNodeSlot && !location.backup?.success;
    return `no data. ${problem}${startsEmpty ? " Its global service starts without it." : ""}`;
  }
  const parts = [
    `backup ${backup.id} of ${formatIsoTime(backup.atMs)}`,
    target === "missing" && `its files are missing on ${targetNode}`,
    within && `as part of ${within}`,
    summarizeLiveRead(backup),
    warning,
  ];
  return parts.filter(Boolean).join("; ");
}

export function describeHeld(shared: readonly SharedStorage[]): string {
  const lines = [
    "Until `skein backup --resume`, this cluster holds:",
    "  backups, scheduled exports, notifications, the heartbeat, and node, firewall and DNS hooks",
    ...shared.map(({ name, writers }) => {
      const services = writers.length > 0 ? `, and so the start of ${writers.join(", ")}` : "";
      return `  all writes to the shared storage ${name}${services}`;
    }),
  ];
  if (shared.length > 0) lines.push("Shared storage is used as it is, and is not restored.");
  return `${lines.join("\n")}\n`;
}

export function describeSharedPlan({ volume, id, atMs }: BackupView): string {
  return `  ${volume}: shared storage, used as it is; backup ${id} of ${formatIsoTime(atMs)} is not loaded\n`;
}

/** Names the backup, since a later one may be of the storage that has replaced the lost one. */
export function describeSharedLeft({ volume, id }: BackupView): string {
  return [
    `warning: ${volume} is shared storage, and is not restored. If its files are intact, nothing is missing.\n`,
    `  Otherwise stop its services, resume the cluster if it is paused, and restore it with --snapshot ${id}. See: skein volume restore --help\n`,
  ].join("");
}

export function describeOccupied({ name, backup }: PlannedData): string {
  return `The cluster records other or lost data as ${name}, which backup ${backup?.id} does not replace unasked. Delete that data first, or restore over it: skein volume restore --help`;
}

export function describeUnrecorded({ volume, id, atMs }: BackupView): string {
  return `Backup ${id} of ${formatIsoTime(atMs)} has data of ${volume} that the saved state does not know. Deploy its project afterwards, and restore it: skein volume restore --help`;
}

export function describeLeft(data: PlannedData): string {
  const { name, location, target, backup, problem } = data;
  const subject = `warning: ${name} from ${location.nodeName} is not restored.`;
  const other = location.backup?.success
    ? `  To load a backup from ${location.backup.repository}, see: skein volume restore --help\n`
    : "";
  if (backup === undefined) return `${subject} ${problem}\n${other}${describeRemedies(name)}`;
  if (problem !== undefined) return `${subject} ${problem}\n  Fix this, then repeat the command.\n`;
  if (target === "other") return `${subject} ${describeOccupied(data)}\n`;
  return `${subject} It is a global service's, and no node has taken it. Restore backup ${backup.id} on a node of your choice, then start the service. See: skein volume restore --help\n`;
}
