import type { CommandOf } from "../../../../src/model/state/apply-result.ts";
import { type ObjectName, objectKey } from "../../../../src/model/state/objects/stored-object.ts";

type Fields = CommandOf<"put_object">["object"];

/** The `object` of a `put_object` command. */
export function objectFields(fields: ObjectName & Partial<Fields>): Fields {
  const uid = objectKey(fields).toLowerCase().replaceAll("/", "-");
  return { uid, generation: 1, labels: {}, owners: [], hasFinalizers: false, body: "", ...fields };
}
