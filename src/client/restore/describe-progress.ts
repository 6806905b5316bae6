// Words where a restore stands, and what to do after its failure.

import type { RestoreStep } from "../../api/contract/storage/database-restores.ts";
import type { Restore, RestoredData } from "../../model/state/backups/restore-record.ts";

/** What to do after a restore has failed in its present phase, and was undone. */
export function describeAlternative({ phase, undoes, upgrade, data }: Restore): string {
  if (upgrade) return "Correct that, and repeat the command.";
  if (data.some(({ point }) => point)) return "The restore point is still kept.";
  if (undoes !== undefined) return "The replaced data is still kept.";
  if (phase === "saving")
    return "Correct the backups, or free some space and leave out --delete-first.";
  return "Choose another backup, or get the files of a volume with --as NAME.";
}

/** A backup of the present data follows an undone restore, and would then be the newest. */
export function describeRepetition({ undoes, data, upgrade }: Restore): string {
  if (upgrade) return "To upgrade it, repeat the command.";
  const id = undoes ?? data[0]?.point ?? data[0]?.id;
  return `To restore it, repeat the command with --snapshot ${id}.`;
}

/** Follows "still". */
export function describeStep(step: RestoreStep, { volume, service }: RestoredData): string {
  const activities: Readonly<Record<RestoreStep, string>> = {
    download: `downloading ${volume}`,
    replace: `replacing ${volume}`,
    prepare: `preparing the dump of ${volume}`,
    probe: `waiting until ${service} accepts connections`,
    load: `loading the dump of ${volume}`,
    revert: `putting ${volume} back`,
    discard: `cleaning up beside ${volume}`,
    inspect: `checking ${service}, and fetching its new image`,
    dump: `dumping ${service}`,
    configure: `carrying the settings of ${service} over`,
    compare: `comparing ${service} with its old version`,
    admit: `letting clients into ${service}`,
  };
  return activities[step];
}
