// Detects failing and overdue backups of volumes. The leader reports those of the cluster's state.

import { splitServiceKey } from "../../lib/index.ts";
import { findBackupGap } from "../../model/state/backups/cluster-backup-warnings.ts";
import {
  isOverdue,
  mountsWithBackup,
  type VolumeBackup,
  volumeBackups,
} from "../../model/state/backups/volume-backups.ts";
import { locationNodeName, recordNameOf } from "../../model/state/index.ts";
import { commandAction, inspectVolumeAction } from "./actions.ts";
import { type AlertCandidate, type AlertReason, clusterSubject, volumeWarning } from "./alert.ts";
import { type AlertContext, quoteError } from "./context.ts";
import { toSentence } from "./grammar.ts";

type Problem = Pick<AlertCandidate, "cause" | "remedy" | "actions"> & { reason: AlertReason };

export function detectBackupAlerts(context: AlertContext): readonly AlertCandidate[] {
  const { state } = context;
  // Paused backups and lost data have their own alerts.
  if (state.clusterBackup?.isPaused) return [];
  const users = new Map(mountsWithBackup(state).map(({ mount }) => [mount.name, mount.service]));
  const failures = volumeBackups(state).flatMap((backup) => {
    const name = recordNameOf(state, backup.volume);
    const service = users.get(name);
    if (service === undefined || backup.location.lost) return [];
    const { namespace } = splitServiceKey(service);
    const node = locationNodeName(state, backup.location);
    return [...findProblems(context, backup, node)].map((problem) => ({
      ...volumeWarning({ name, namespace }, problem.reason, node),
      ...problem,
    }));
  });
  return [...detectBackupGap(context), ...failures];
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
  { volume, spec, status }: VolumeBackup,
  node: string,
): Iterable<Problem> {
  const { failure, check, prune } = status ?? {};
  const isLate = isOverdue(spec, status, context.nowMs);
  const retry = commandAction("Back up now", `skein volume backup ${volume}`, volume);
  if (failure) {
    yield {
      reason: "backup_failed",
      cause: `The backup of ${volume} on ${node} ${isLate ? "is overdue and " : ""}has failed${quoteError(context, failure.error)}.`,
      remedy: "Fix that; the backup is retried automatically.",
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
