import type { SavedObject } from "../../../model/state/objects/object-commands.ts";
import { canHaveClasses, withClassNames } from "../../../model/state/routes/route-classes.ts";
import { readClasses } from "../routes/read-classes.ts";
import { decodeCached } from "./body-codec.ts";

/** A backup of release 0.3 lacks route classes, so its routes would be public until inspected. */
export function addSavedClasses(saved: SavedObject): SavedObject {
  const { object, record, createdAtMs } = saved;
  if (!canHaveClasses(record)) return saved;
  const classes = readClasses(decodeCached({ ...object, createdAtMs, version: 0 }));
  return {
    ...saved,
    record: withClassNames(
      record,
      classes.map(({ name }) => name),
    ),
  };
}
