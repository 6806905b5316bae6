// Detects missing, failing and overdue backups of data. The leader reports those of the cluster's state.

import { shellQuoteIfNeeded } from "../../lib/shell-quote.ts";
import { formatBytes } from "../../lib/units.ts";
import { findBackupGap } from "../../model/state/backups/cluster-backup-warnings.ts";
import {
  coverCommand,
  findUnchosenGaps,
  namespaceOfData,
} from "../../model/state/backups/coverage-report.ts";
import { databaseNames, findUnsafeDatabase } from "../../model/state/backups/live-database.ts";
import type { Restore } from "../../model/state/backups/restore-record.ts";
import { hasUnloadedDump } from "../../model/state/backups/restored-dump.ts";
import {
  continueRestoreCommand,
  describeRestore,
  listBegunRestores,
  listHeldServices,
  resumeCommand,
  volumeOfRestore,
} from "../../model/state/backups/restores.ts";
import { recentDrop, sizeAfterDrop } from "../../model/state/backups/size-drop.ts";
import {
  isDatedAhead,
  isOverdue,
  type VolumeBackup,
  volumeBackups,
} from "../../model/state/backups/volume-backups.ts";
import { describeData, locationNodeName } from "../../model/state/index.ts";
import { commandAction, inspectVolumeAction, listSnapshotsAction } from "./actions.ts";
import { type AlertCandidate, type AlertReason, clusterSubject, volumeWarning } from "./alert.ts";
import { type AlertContext, quoteError } from "./context.ts";
import { toSentence } from "./grammar.ts";

type Problem = Pick<AlertCandidate, "cause" | "remedy" | "actions"> & { reason: AlertReason };

/** The time to include or exclude new data. */
const gapGraceMs = 120_000;
/** The time in which a small database is restored. */
const restoreGraceMs = 60_000;

export function detectBackupAlerts(context: AlertContext): readonly AlertCandidate[] {
  const { state } = context;
  const restores = listBegunRestores(state).map(toRestoreAlert);
  // Paused backups and lost data have their own alerts.
  if (state.clusterBackup?.isPaused) return restores;
  const failures = volumeBackups(state).flatMap((backup) => {
    if (backup.location.lost) return [];
    const subject = { name: backup.name, namespace: namespaceOfData(backup) };
    const node = locationNodeName(state, backup.location);
    return [...findProblems(context, backup, node)].map((problem) => ({
      ...volumeWarning(subject, problem.reason, node),
      ...problem,
    }));
  });
  return [...detectBackupGap(context), ...detectUncoveredData(context), ...failures, ...restores];
}

/** A stopped service raises no alert, and nothing says whether the command is still running. */
function toRestoreAlert(restore: Restore): AlertCandidate {
  const name = volumeOfRestore(restore);
  const command = continueRestoreCommand(restore);
  const [namespace] = restore.data[0]?.service?.split("/") ?? [];
  const held = listHeldServices(restore)
    .map(({ key }) => key)
    .filter((key) => key.startsWith(`${namespace}/`));
  return {
    ...volumeWarning({ name, namespace }, "restore_unfinished"),
    delayMs: restoreGraceMs,
    cause: `${describeRestore(restore)} has not finished, so its backups wait${held.length > 0 ? `, and these services are stopped: ${held.join(", ")}` : ""}.`,
    remedy: "If its command was interrupted, continue the restore, or undo it.",
    actions: [
      commandAction("Continue", resumeCommand(restore), name),
      commandAction("Undo", `${command} --abort`, name),
    ],
  };
}

function detectUncoveredData({ state }: AlertContext): AlertCandidate[] {
  const gaps = findUnchosenGaps(state).map((data) => ({
    name: data.name,
    namespace: namespaceOfData(data),
  }));
  return gaps.map(({ name, namespace }) => ({
    ...volumeWarning({ name, namespace }, "backup_missing"),
    delayMs: gapGraceMs,
    cause: `The cluster's backup leaves out ${describeData(name)}, so a rebuild would not bring it back.`,
    remedy: "An admin can back it up, or exclude it.",
    actions: [
      commandAction("Back up", coverCommand(state, name), name),
      commandAction("Exclude", `skein backup --exclude ${shellQuoteIfNeeded(name)}`, name),
    ],
  }));
}

function detectBackupGap({ state }: AlertContext): AlertCandidate[] {
  // The leader reports a pause, under its own reason.
  if (state.clusterBackup?.isPaused) return [];
  const { summary, command } = findBackupGap(state)?.details ?? {};
  if (!summary || !command || volumeBackups(state).length === 0) return [];
  return [
    {
      ...clusterSubject("cluster_backup_off"),
      severity: "warning",
      tasks: 0,
      sinceMs: undefined,
      cause: toSentence(summary),
      remedy: "Back up the cluster's state too, so that it can be rebuilt on new hosts.",
      actions: [commandAction("Set up", command)],
    },
  ];
}

function* findProblems(
  context: AlertContext,
  backup: VolumeBackup,
  node: string,
): Iterable<Problem> {
  const { volume, spec, status } = backup;
  const { failure, check, prune } = status ?? {};
  const isLate = isOverdue(spec, status, context.nowMs);
  const retry = commandAction(
    "Back up now",
    `skein volume backup ${shellQuoteIfNeeded(volume)}`,
    volume,
  );
  if (failure) {
    yield {
      reason: "backup_failed",
      cause: `The backup of ${volume} on ${node} ${isLate ? "is overdue and " : ""}has failed${quoteError(context, failure.error)}.`,
      remedy: "Fix that; the backup is retried automatically.",
      actions: [retry],
    };
  } else if (isDatedAhead(status, context.nowMs)) {
    yield {
      reason: "backup_overdue",
      cause: `The last backup of ${volume} on ${node} is dated in the future, so its age is unknown.`,
      remedy: `Check the clock of ${node}. The next backup ends this alert.`,
      actions: [retry],
    };
  } else if (isLate) {
    yield {
      reason: "backup_overdue",
      cause: `The backup of ${volume} on ${node} is more than an hour overdue.`,
      remedy: `Check that ${node} is up, and that it can upload the data between two backups.`,
      actions: [retry],
    };
  }
  const database = findUnsafeDatabase(backup);
  if (database) {
    yield {
      reason: "backup_unsafe",
      cause: `The backup of ${volume} on ${node} has read the files of ${databaseNames[database.type]} while they were in use, so it may be corrupt.`,
      remedy:
        "An earlier version of Skein made it. The next backup is consistent, and ends this alert.",
      actions: [retry],
    };
  }
  if (hasUnloadedDump(backup, context.nowMs)) {
    yield {
      reason: "dump_not_loaded",
      cause: `${volume} on ${node} was restored from files that were in use, so its database may be corrupt.`,
      remedy:
        "Restore it again while its service is deployed, which loads the dump. Or load the dump yourself, and then take a backup.",
      actions: [
        commandAction(
          "Restore",
          `skein volume restore ${shellQuoteIfNeeded(volume)} --from backup`,
          volume,
        ),
        { ...retry, label: "Once the dump is loaded" },
      ],
    };
  }
  const drop = recentDrop(status, context.nowMs);
  const bytes = drop && status?.success && sizeAfterDrop(drop, status.success);
  if (drop && bytes !== undefined) {
    yield {
      reason: "backup_shrank",
      cause: `The ${drop.isDump ? "dumps" : "backups"} of ${volume} on ${node} have shrunk from ${formatBytes(drop.bytes)} to ${formatBytes(bytes)}.`,
      remedy: `If ${drop.isDump ? "rows" : "files"} were lost, restore backup ${drop.id}; otherwise this alert ends after three days.`,
      actions: [listSnapshotsAction(volume)],
    };
  }
  if (check?.error) {
    yield {
      reason: "backup_check_failed",
      cause: `The backup repository of ${volume} did not pass its check${quoteError(context, check.error)}.`,
      remedy: "Examine it with restic check; if it is damaged, back up to a new repository.",
      actions: [inspectVolumeAction(volume)],
    };
  }
  if (prune?.error) {
    yield {
      reason: "backup_prune_failed",
      cause: `The expired backups of ${volume} were not deleted${quoteError(context, prune.error)}.`,
      remedy: "Fix that, or the repository keeps growing.",
      actions: [inspectVolumeAction(volume)],
    };
  }
}
