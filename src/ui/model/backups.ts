// Describes the backup of the cluster's state, and collects the remedies for those of volumes.

import type { AlertView } from "../../api/contract/index.ts";
import type { RouteResponse } from "../../api/contract/routes.ts";
import { formatList } from "./formats.ts";
import type { Mirror } from "./mirror.ts";
import type { Phrase } from "./status-labels.ts";
import type { VolumeRow } from "./volumes.ts";

type ClusterBackup = {
  readonly state: Phrase;
  readonly lastAtMs: number | undefined;
  readonly repository: string | undefined;
  /** Sentences, each of which may end with a command. */
  readonly advice: readonly string[];
};

export function describeClusterBackup(view: RouteResponse<"getClusterBackup">): ClusterBackup {
  const { spec, status, lastBeforeOff, warnings } = view;
  const advice = warnings.map((text) => `${text[0]?.toUpperCase()}${text.slice(1)}`);
  if (spec === undefined) {
    return {
      state: { text: "off", tone: "warning" },
      lastAtMs: lastBeforeOff?.atMs,
      repository: lastBeforeOff?.repository,
      advice: [
        ...advice,
        "A rebuild on new hosts needs a current backup. To turn backups on: skein backup --to URL --secret NAME",
      ],
    };
  }
  return {
    state: describeActiveBackup(view),
    lastAtMs: status?.success?.atMs,
    repository: spec.repository,
    advice,
  };
}

function describeActiveBackup({
  status,
  isPaused,
  upload,
  warnings,
}: RouteResponse<"getClusterBackup">): Phrase {
  if (isPaused) return { text: "paused", tone: "warning" };
  if (status?.failure) return { text: "failing", tone: "broken" };
  if (upload) return { text: "uploading", tone: "plain" };
  if (status?.success === undefined) return { text: "pending", tone: "plain" };
  return warnings.length > 0
    ? { text: "needs attention", tone: "warning" }
    : { text: "backed up", tone: "good" };
}

const clusterBackupReasons = ["cluster_backup_failed", "cluster_backup_off", "backups_paused"];

/** These alerts name the leader or the cluster, so no volume leads to them. */
export function findClusterBackupAlerts({ alerts }: Mirror): readonly AlertView[] {
  return alerts.all.filter(({ reason }) => clusterBackupReasons.includes(reason));
}

const maxNames = 5;

/** Lists each remedy once, with the volumes that need it. Those with a problem come first. */
export function listBackupRemedies(
  rows: readonly VolumeRow[],
): readonly { readonly names: string; readonly advice: string }[] {
  const rank = ({ backup }: VolumeRow) => Number(backup.tone === "plain");
  const advised = rows.filter(({ backupAdvice }) => backupAdvice).sort((a, b) => rank(a) - rank(b));
  return [...Map.groupBy(advised, ({ backupAdvice = "" }) => backupAdvice)].map(
    ([advice, group]) => {
      const ids = group.map(({ id }) => id);
      return { names: formatList(ids, maxNames), advice };
    },
  );
}
