// Checks protection settings beyond their schema. Time zones vary by host, so `apply` cannot.

import { durationLiteral } from "../../../lib/units.ts";
import { parseCron } from "../cron.ts";
import { isTimeZone } from "../time-zone.ts";
import { findRepositoryProblem, isDumpPath } from "./protection.ts";
import {
  defaultBackup,
  maxKeptSnapshots,
  minBackupKeepMs,
  minIntervalMs,
  minMaxLossMs,
} from "./protection-defaults.ts";
import type {
  BackupCommand,
  BackupSpec,
  CoverageSpec,
  Protection,
  ReplicationSpec,
} from "./protection-spec.ts";

export type ProtectionField = keyof (BackupSpec &
  Pick<BackupCommand, "dump" | "container" | "timeoutMs"> &
  ReplicationSpec["copies"] &
  ReplicationSpec["snapshots"]);

/** `problem` continues a sentence that begins with the field. */
type InvalidSetting = { readonly field: ProtectionField; readonly problem: string };

export function findInvalidSettings({
  replication,
  backup,
  coverage,
}: Protection): InvalidSetting[] {
  return [
    ...(replication ? checkReplication(replication) : []),
    ...(backup ? checkBackup(backup) : []),
    ...(coverage ? checkSchedule(coverage) : []),
    ...[backup, coverage].flatMap((settings) => checkDumpPath(settings?.before?.dump)),
  ];
}

function* checkReplication({ copies, snapshots }: ReplicationSpec): Iterable<InvalidSetting> {
  yield* atLeast("intervalMs", copies.intervalMs, minIntervalMs);
  yield* atLeast("maxLossMs", copies.maxLossMs, minMaxLossMs(copies.intervalMs));
  for (const field of ["hourly", "daily", "weekly"] as const)
    if (snapshots[field] > maxKeptSnapshots)
      yield { field, problem: `must be at most ${maxKeptSnapshots}, not ${snapshots[field]}` };
}

function* checkBackup({
  repository,
  cron,
  timezone,
  keepMs,
}: BackupSpec): Iterable<InvalidSetting> {
  const found = findRepositoryProblem(repository);
  if (found) yield { field: "repository", problem: `${found.problem}; ${found.remedy}` };
  yield* checkSchedule({ cron, timezone });
  yield* atLeast("keepMs", keepMs, minBackupKeepMs);
}

function* checkSchedule({
  cron = defaultBackup.cron,
  timezone = defaultBackup.timezone,
}: CoverageSpec): Iterable<InvalidSetting> {
  const parsed = parseCron(cron);
  if (parsed.kind === "invalid")
    yield { field: "cron", problem: `must be a schedule, not "${cron}": ${parsed.message}` };
  if (!isTimeZone(timezone))
    yield {
      field: "timezone",
      problem: `must be a time zone such as Europe/Berlin, not "${timezone}"`,
    };
}

function checkDumpPath(path: string | undefined): InvalidSetting[] {
  if (path === undefined || isDumpPath(path)) return [];
  const problem = `must be the absolute path of a file in the container, not ${JSON.stringify(path)}`;
  return [{ field: "dump", problem }];
}

function atLeast(field: ProtectionField, ms: number, minMs: number): InvalidSetting[] {
  const problem = `must be at least ${durationLiteral(minMs)}, not ${durationLiteral(ms)}`;
  return ms < minMs ? [{ field, problem }] : [];
}
