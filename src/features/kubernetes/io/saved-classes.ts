import type { SavedObject } from "../../../model/state/objects/object-commands.ts";
import { canHaveClasses, withClassNames } from "../../../model/state/routes/route-classes.ts";

/** A backup of release 0.3 lacks route classes, so its routes would be public until inspected. */
export async function addSavedClasses(saved: SavedObject): Promise<SavedObject> {
  const { object, record, createdAtMs } = saved;
  if (!canHaveClasses(record)) return saved;
  const { decodeCached } = await import("./body-codec.ts");
  const { readClasses } = await import("../routes/read-classes.ts");
  const classes = readClasses(decodeCached({ ...object, createdAtMs, version: 0 }));
  return {
    ...saved,
    record: withClassNames(
      record,
      classes.map(({ name }) => name),
    ),
  };
}
