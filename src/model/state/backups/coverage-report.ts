// Says for all data what a rebuild would bring back. The CLI, the UIs, alerts and metrics share it.

import { splitServiceKey } from "../../../lib/index.ts";
import { shellQuoteIfNeeded } from "../../../lib/shell-quote.ts";
import { isDatabase } from "../../spec/database.ts";
import { isJobMode, keepsAnonymousVolumes } from "../../spec/index.ts";
import { type ClusterState, compareText } from "../cluster-state.ts";
import { type Observations, statusOf } from "../observations.ts";
import { groupOfVolume } from "../replication/groups.ts";
import { tasksOf } from "../task-indexes.ts";
import { locationNodeName } from "../volumes/storage.ts";
import type { BackupStatus } from "./backup-status.ts";
import type { DataCoverage, VolumeBackup } from "./coverage.ts";
import type { CoverageRow } from "./coverage-row.ts";
import { databaseNames, describeStopRemedy, findUnsafeDatabase } from "./live-database.ts";
import { findUnloadedDump } from "./restored-dump.ts";
import { recentDrop } from "./size-drop.ts";
import {
  type BackupSchedule,
  dataCoverage,
  isOutdated,
  isOverdue,
  nextBackupMs,
  volumeBackups,
} from "./volume-backups.ts";

type Verdict = Omit<CoverageRow, "name" | "volume" | "kind" | "namespace" | "node"> & {
  readonly schedule?: BackupSchedule;
};

const noBackup = { repository: null, lastBackup: null, method: null };
const gapNotes: Readonly<Record<string, string>> = {
  host_path: "a host path",
  shared: "shared storage",
};

export function reportCoverage(
  state: ClusterState,
  observations: Observations,
  nowMs: number,
): CoverageRow[] {
  // Time zone arithmetic is slow, and most data shares one schedule.
  const dueTimes = new Map<string, number | undefined>();
  const findDueTime = (schedule: BackupSchedule) =>
    dueTimes.getOrInsertComputed(`${schedule.cron} ${schedule.timezone}`, () =>
      nextBackupMs(schedule, nowMs),
    );
  const recorded = dataCoverage(state).map((data) => {
    const { name, volume, kind, location } = data;
    const namespace = namespaceOfData(data) ?? null;
    const node = location ? locationNodeName(state, location) : null;
    const { schedule, ...verdict } = judge(state, data, nowMs);
    const nextBackupAtMs = schedule && findDueTime(schedule);
    return { name, volume, kind, namespace, node, ...verdict, nextBackupAtMs };
  });
  const scratch = reportScratchVolumes(state, observations);
  return [...recorded, ...scratch].sort((a, b) => compareText(a.volume, b.volume));
}

/**
 * Anonymous volumes that have no record, so only their tasks' reports show them. A service that was
 * scaled up also has a row for the recorded ones of its first replica.
 */
function reportScratchVolumes(state: ClusterState, observations: Observations): CoverageRow[] {
  return [...state.services].flatMap(([name, { spec }]) => {
    // Nobody expects the files of a pod or a job to outlast it.
    const isTransient = spec.template.sandbox !== undefined || isJobMode(spec.mode);
    if (isTransient || keepsAnonymousVolumes(spec)) return [];
    if (!tasksOf(state, name).some((task) => statusOf(observations, task)?.holdsVolumes)) return [];
    return {
      name,
      volume: name,
      kind: "image",
      namespace: spec.namespace,
      node: null,
      state: "excluded",
      ...noBackup,
      note: "scratch space, since it may run several tasks",
      remedy:
        "Its tasks start empty after a rebuild. If their data matters, give it a named volume",
    };
  });
}

/** The data that the cluster's backup leaves out although nobody chose that, once for each name. */
export function findUnchosenGaps(state: ClusterState): readonly DataCoverage[] {
  if (state.clusterBackup?.spec === undefined) return [];
  // Lost data has its own alert, and cannot be backed up.
  const gaps = dataCoverage(state).filter(
    (data) => isUncovered(state, data) && !data.location?.lost,
  );
  return [...new Map(gaps.map((data) => [data.name, data])).values()];
}

/** Data without an owner, such as an external volume, counts for a service that uses it. */
export function namespaceOfData({ namespace, location }: DataCoverage): string | undefined {
  const [user] = location?.users ?? [];
  return namespace ?? (user && splitServiceKey(user).namespace);
}

/** The next command towards a backup of uncovered data. */
export function coverCommand({ clusterBackup }: ClusterState, name: string): string {
  if (clusterBackup?.spec === undefined) return "skein backup --to URL --secret NAME";
  if (!clusterBackup.data?.isOn) return "skein backup --data";
  return `skein backup --include ${shellQuoteIfNeeded(name)}`;
}

function isUncovered({ clusterBackup }: ClusterState, { gap }: DataCoverage): boolean {
  if (gap === undefined || gap === "nested") return false;
  return gap !== "opted_out" && clusterBackup?.data?.isOn !== false;
}

function judge(state: ClusterState, data: DataCoverage, nowMs: number): Verdict {
  if (data.spec) return judgeBackup(state, data, nowMs);
  const { within, location, gap, name } = data;
  const outer =
    within &&
    volumeBackups(state).find(
      (other) => other.volume === within && other.location.nodeId === location?.nodeId,
    );
  if (outer) {
    const verdict = judgeBackup(state, outer, nowMs);
    return { ...verdict, note: [`part of ${within}`, verdict.note].filter(Boolean).join(", ") };
  }
  const former = { ...noBackup, lastBackup: toLastBackup(location?.backup) };
  if (!isUncovered(state, data)) return { state: "excluded", ...former };
  const remedy = `To back it up: ${coverCommand(state, name)}`;
  return { state: "uncovered", ...former, note: gapNotes[gap], remedy };
}

function toLastBackup(status: BackupStatus | undefined): CoverageRow["lastBackup"] {
  if (status?.success === undefined) return null;
  const { id, atMs, bytes } = status.success;
  return { id, atMs, bytes };
}

function judgeBackup(state: ClusterState, backup: VolumeBackup, nowMs: number): Verdict {
  const { spec, status, location } = backup;
  const { success } = status ?? {};
  const { isPaused } = state.clusterBackup ?? {};
  const problem = isPaused ? undefined : findProblem(state, backup, nowMs);
  const method = findMethod(state, backup);
  const database = findUnsafeDatabase(backup);
  const unloaded = findUnloadedDump([backup], nowMs);
  const notes = [
    location.lost && "the data is lost",
    problem,
    isOutdated(status) && "replaced since its last backup",
    unloaded && "waits until its restored dump is loaded",
    recentDrop(status, nowMs) && "has shrunk sharply",
    method === "live" &&
      `${database ? `${databaseNames[database.type]} was ` : ""}read while in use`,
    method === "dump" && "with a dump",
  ];
  const verdict = {
    state: success && !isOutdated(status) ? "backed_up" : "pending",
    repository: spec.repository,
    lastBackup: toLastBackup(status),
    ...(!isPaused && !location.lost && { schedule: spec }),
    method,
    note: notes.filter(Boolean).join(", ") || undefined,
    remedy: method === "live" && !spec.acceptsLive ? describeLiveRemedy(backup) : undefined,
  };
  if (isPaused) return { ...verdict, state: "paused" };
  if (problem) return { ...verdict, state: "failing", remedy: "For the cause: skein status" };
  if (unloaded) return { ...verdict, remedy: unloaded };
  if (database === undefined) return verdict;
  const remedy = `For a consistent one: skein volume backup ${shellQuoteIfNeeded(backup.volume)}`;
  return { ...verdict, state: "unsafe", remedy };
}

function findProblem(
  { clusterBackup }: ClusterState,
  { spec, status }: VolumeBackup,
  nowMs: number,
) {
  if (status?.failure) return "the last attempt failed";
  if (isOverdue(spec, status, nowMs)) return "overdue";
  // The leader checks the repository of the cluster's state.
  const shared =
    clusterBackup?.spec?.repository === spec.repository ? clusterBackup.status : undefined;
  return status?.check?.error || shared?.check?.error ? "its repository failed a check" : undefined;
}

function findMethod(
  state: ClusterState,
  { volume, spec, status, origin, location }: VolumeBackup,
): string {
  // New settings do not make the last backup consistent.
  if (status?.success?.isLive) return status.success.hasDump ? "dump" : "live";
  if (groupOfVolume(state, volume)) return "snapshot";
  if (status?.success?.wasPaused) return "paused";
  const isUnused = !location.users.some((user) => state.services.has(user));
  // A backup in the volume's own repository may be from version 0.3, which never sets `isLive`.
  const wasIdle = origin === "cluster" && status?.success !== undefined;
  if (spec.stops || isUnused || wasIdle) return "stopped";
  if (spec.before) return "dump";
  const templates = location.users.map((user) => state.services.get(user)?.spec.template);
  const hasDatabase = templates.some((template) => template && isDatabase(template));
  return hasDatabase && !spec.acceptsLive ? "paused" : "live";
}

/** It names no volume, so that one line serves for all. */
function describeLiveRemedy(backup: VolumeBackup): string {
  const stop = describeStopRemedy({ ...backup, name: "NAME" });
  return `If it holds a database that Skein does not recognize, ${stop}`;
}
