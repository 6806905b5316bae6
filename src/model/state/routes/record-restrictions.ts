// Recognizes the parts of route and frontend records that release 0.3 does not know.

import { hasNewerRestriction } from "../../spec/network/restrictions.ts";
import type { ClassUse } from "../automation/route-class.ts";
import type { ObjectRecord } from "../objects/records.ts";

export function listStoredClasses(record: ObjectRecord | undefined): readonly ClassUse[] {
  if (record?.type === "gateway" || record?.type === "frontend") return record.classes ?? [];
  if (record?.type !== "route") return [];
  return [record, ...(record.parents ?? [])].flatMap(({ classes = [] }) => classes);
}

/** Whether release 0.3 would reject the record, or drop a restriction from it. */
export function isRestrictedRecord(record: ObjectRecord | undefined): boolean {
  if (listStoredClasses(record).some(({ isRestricted }) => isRestricted)) return true;
  if (record?.type === "frontend") return record.allow !== undefined;
  if (record?.type !== "route") return false;
  return record.rules.some(
    ({ usersSecret, targets }) => usersSecret || targets.some(hasNewerRestriction),
  );
}
