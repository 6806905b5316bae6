import { formatIsoTime } from "../../lib/format-time.ts";
import { shellQuoteIfNeeded } from "../../lib/index.ts";
import { allStorageMounts, describeLoss, locationNodeName } from "../../model/state/index.ts";
import type { PendingReplica } from "../../scheduler/index.ts";
import { commandAction, type SuggestedAction } from "./actions.ts";
import { type AlertCandidate, serviceSubject } from "./alert.ts";
import type { AlertContext } from "./context.ts";
import { toSentence } from "./grammar.ts";
import { awaitsFailover } from "./replication-alerts.ts";

export const lostDataRemedy =
  "import a backup, restore the data and adopt it, or reset the volume to start empty";

export const lostReadPathRemedy =
  "mount its disk, put the files back, or reset the path to start without them";

export function resetVolumeAction(volume: string, node?: string): SuggestedAction {
  const command = `skein volume reset ${shellQuoteIfNeeded(volume)}`;
  return commandAction(
    "Start empty",
    node === undefined ? command : `${command} --node ${node}`,
    volume,
  );
}

export function adoptVolumeAction(volume: string, node: string): SuggestedAction {
  return commandAction(
    `Use the files on ${node}`,
    `skein volume adopt ${shellQuoteIfNeeded(volume)} --node ${node}`,
    volume,
  );
}

function restoreBackupAction(volume: string, atMs: number): SuggestedAction {
  const command = `skein volume restore ${shellQuoteIfNeeded(volume)} --from backup`;
  return commandAction(`Restore the backup of ${formatIsoTime(atMs)}`, command, volume);
}

/** Detects lost data of existing services, including stopped and still running ones. */
export function detectStorageAlerts(context: AlertContext): readonly AlertCandidate[] {
  const { state } = context;
  return [...(state.storage ?? [])].flatMap(([name, { kind, locations }]) =>
    locations.flatMap((location) => {
      if (location.lost === undefined || awaitsFailover(context, name)) return [];
      const node = locationNodeName(state, location);
      const isMember = state.nodes.values().some((each) => each.name === node);
      const rejoinNote =
        isMember && location.lost === "node_removed"
          ? ` ${node} has joined again, but without that data or with an older copy of it.`
          : "";
      const users = allStorageMounts(state)
        .filter((mount) => mount.name === name && mount.slot === location.slot)
        .filter(({ service }) => kind !== "path" || location.users.includes(service));
      return users.map(({ service }) => ({
        ...serviceSubject(service, "data_lost", `${name}@${node}`),
        severity: "broken" as const,
        tasks: 1,
        sinceMs: undefined,
        cause: toSentence(describeLoss(state, name, location)) + rejoinNote,
        remedy: toSentence(lostDataRemedy),
        actions: [
          ...(location.backup?.success
            ? [restoreBackupAction(name, location.backup.success.atMs)]
            : []),
          ...(isMember ? [adoptVolumeAction(name, node)] : []),
          resetVolumeAction(name, node),
        ],
      }));
    }),
  );
}

/** Whether a replica is pending for lost data that has its own alert. */
export function isCoveredByDataLoss(
  losses: readonly AlertCandidate[],
  { service, nodes }: PendingReplica,
): boolean {
  const { object } = serviceSubject(service, "data_lost");
  return (
    nodes.some(({ decision }) => decision === "lost") &&
    losses.some((each) => each.object === object)
  );
}
