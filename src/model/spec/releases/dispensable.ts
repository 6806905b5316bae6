// Names the newer fields that a backup or restore may leave out for an earlier release.

import { pathEndsWith, type UnknownPart } from "../../../lib/outline.ts";

/**
 * These neither protect data nor restrict access, which no schema can show. A field that is not
 * listed is never left out silently, so a new one needs no entry.
 */
const dispensableFields = [
  // The status of a volume's last backup.
  "backup.success.isLive",
  "backup.success.hasDump",
  "backup.success.liveDatabase",
  "backup.dumpRestoredAtMs",
  "backup.drop",
  // Release 0.3 ran the same pods and Services without these.
  "countedResources",
  "lifecycle.terminationLog",
  "lifecycle.followsRedirects",
  "record.affinityTimeoutMs",
  // Read again from the object's body after the upgrade. `isRestrictedRecord` finds the exception.
  "record.classes",
  "record.parents.classes",
];

export function isDispensable(part: UnknownPart): boolean {
  return dispensableFields.some((field) => pathEndsWith(part, field));
}
