// Words where a restore stands, and what to do after its failure.

import type { RestoreStep } from "../../api/contract/storage/database-restores.ts";
import type { Restore, RestoredData } from "../../model/state/backups/restore-record.ts";

/** What to do after a restore has failed in its present phase, and was undone. */
export function describeAlternative({ phase, undoes }: Restore): string {
  if (undoes !== undefined) return "The replaced data is still kept.";
  if (phase === "saving")
    return "Correct the backups, or free some space and leave out --delete-first.";
  return "Choose another backup, or get the files of a volume with --as NAME.";
}

/** A backup of the present data follows an undone restore, and would then be the newest. */
export function describeRepetition({ undoes, data }: Restore): string {
  const id = undoes ?? data[0]?.id;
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
  };
  return activities[step];
}
