// Formats the copies, failover settings and operations of protected volumes.

import type {
  ProtectedVolumeView,
  VolumeCopyView,
} from "../../../../api/contract/storage/replication.ts";
import { formatStep, formatTransfer } from "../../../../client/restore/format-operation.ts";
import { formatLocalTime } from "../../../../lib/format-time.ts";
import { pluralize } from "../../../../lib/index.ts";
import { formatBytes, formatDuration } from "../../../../lib/units.ts";
import { type DetailRows, formatAge, formatDetails, formatTable } from "../../../output/table.ts";

/** `14:05:07 (3m ago)` */
export function formatPastTime(time: string, nowMs: number): string {
  return `${formatLocalTime(time, nowMs)} (${formatAge(time, nowMs)} ago)`;
}

/** A volume and those that share its pool. */
export function formatGroup({ name, groupedWith }: ProtectedVolumeView): string {
  return [name, ...groupedWith].join(", ");
}

/** One view for each pool. */
export function distinctGroups(views: readonly ProtectedVolumeView[]): ProtectedVolumeView[] {
  return views.filter(
    ({ groupedWith }, index) =>
      !views.slice(0, index).some(({ name }) => groupedWith.includes(name)),
  );
}

export function formatState(view: ProtectedVolumeView): string {
  const details = view.cause ?? formatStep(view).join("");
  return [view.state.replace("_", " "), details, view.message].filter(Boolean).join(": ");
}

/** Says how a failover happens, and what it can lose. Empty for a volume without standbys. */
function formatFailover({ failover }: ProtectedVolumeView, nowMs: number): string {
  if (failover === undefined) return "";
  const { mode, cause, candidate, maxLossMs } = failover;
  if (!candidate?.snapshotAt) return "no failover is possible now: no reachable standby has a copy";
  const { node, isInSync, lagMs, snapshotAt } = candidate;
  const since = `any writes since ${formatPastTime(snapshotAt, nowMs)}`;
  if (!isInSync) return `a failover to ${node} needs --accept-loss, and would lose ${since}`;
  const loss =
    lagMs === null
      ? `would lose ${since}`
      : `can lose up to ${formatDuration(maxLossMs)} of writes; the lag is ${formatDuration(lagMs)}`;
  const why = cause === undefined ? "" : `. It is not automatic, because ${cause}`;
  return `${mode === "auto" ? "an automatic" : "a manual"} failover to ${node} ${loss}${why}`;
}

/** The rows of `skein status`. */
export function protectionRows(views: readonly ProtectedVolumeView[], nowMs: number): DetailRows {
  return distinctGroups(views.filter(({ failover }) => failover)).flatMap(
    (view): DetailRows => [
      ["volume", `${formatGroup(view)} on ${view.primary}, ${formatState(view)}`],
      ["", view.state === "failing_over" ? "" : formatFailover(view, nowMs)],
    ],
  );
}

/** One row for each copy. */
export function formatCopyTable(views: readonly ProtectedVolumeView[], nowMs: number): string {
  const rows = views.flatMap(({ name, state, primary, copies, backup }) => {
    const age = backup?.lastAt ? `${formatAge(backup.lastAt, nowMs)} ago` : "never";
    const last = backup?.isOverdue ? `${age} (overdue)` : backup?.message ? `${age} (error)` : age;
    const cells =
      copies.length === 0
        ? [[primary ?? "-", "-", "-", "-"]]
        : copies.map((copy) => [copy.node, formatRole(copy), formatLag(copy), formatRoom(copy)]);
    return cells.map((each) => [name, state.replace("_", " "), ...each, backup ? last : "-"]);
  });
  return formatTable(["VOLUME", "STATE", "NODE", "ROLE", "LAG", "ROOM", "LAST BACKUP"], rows);
}

function formatAbsence({ isRemoved }: VolumeCopyView): string {
  return isRemoved ? "removed" : "down";
}

function formatRole(copy: VolumeCopyView): string {
  const { role, isReachable, isInSync } = copy;
  if (!isReachable) return `${role} (${formatAbsence(copy)})`;
  return role === "standby" && !isInSync ? `${role} (not in sync)` : role;
}

function formatLag({ lagMs }: VolumeCopyView): string {
  return lagMs === null ? "-" : formatDuration(lagMs);
}

function formatRoom({ pool }: VolumeCopyView): string {
  return pool === null ? "-" : formatBytes(Math.max(0, pool.sizeBytes - pool.usedBytes));
}

/** The notes below a list: unhealthy volumes, and diverged data. */
export function formatProtectionNotes(views: readonly ProtectedVolumeView[]): string {
  const lines = distinctGroups(views).flatMap((view) => {
    const { name, cause, copies } = view;
    const holders = copies.filter(({ diverged }) => diverged > 0).map(({ node }) => node);
    return [
      cause && `notice: ${name} is ${formatState(view)}\n`,
      view.state === "waiting" &&
        view.failover?.mode === "manual" &&
        copies.some(({ role }) => role === "standby") &&
        `To promote a standby: skein volume failover ${name}\n`,
      holders.length > 0 &&
        `notice: ${name} has diverged data on ${holders.join(", ")}, which a failover or restore left out. See: skein volume snapshots ${name}\n`,
    ];
  });
  return lines.filter(Boolean).join("");
}

export function formatProtection(view: ProtectedVolumeView, nowMs: number): string {
  const { name, groupedWith, copies, outcome, backup } = view;
  const last = backup?.lastAt ? `last at ${formatPastTime(backup.lastAt, nowMs)}` : "none yet";
  const rows: DetailRows = [
    ["volume", name],
    ["state", formatState(view)],
    ["moves with", groupedWith.join(", ")],
    ...copies.map((copy) => [copy.role, formatCopy(copy)] as const),
    ["failover", formatFailover(view, nowMs)],
    ["last error", outcome?.message ? `${outcome.kind}: ${outcome.message}` : ""],
    ["backup", backup ? [backup.repository, last, backup.message].filter(Boolean).join("; ") : ""],
  ];
  return formatDetails(rows, 12);
}

function formatCopy(copy: VolumeCopyView): string {
  const { node, role, isReachable, isInSync, lagMs, transfer, pool, diverged, message } = copy;
  const parts = [
    node,
    !isReachable && formatAbsence(copy),
    isReachable && role === "standby" && (isInSync ? "in sync" : "not in sync"),
    lagMs !== null && `lag ${formatLag(copy)}`,
    transfer && `received ${formatTransfer(transfer)}`,
    pool && `${formatRoom(copy)} free of ${formatBytes(pool.sizeBytes)}`,
    pool && `${formatBytes(pool.hostFreeBytes)} free on the host`,
    diverged > 0 && pluralize(diverged, "diverged snapshot"),
    message,
  ];
  return parts.filter(Boolean).join(", ");
}
