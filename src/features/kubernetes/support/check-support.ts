// Reports the fields of an object that Skein ignores or refuses.

import { sameValue } from "../../../model/state/same-value.ts";
import type { Findings } from "../findings.ts";
import type { GroupVersionKind, KubeObject } from "../object.ts";
import { asList, asObject, isZero } from "../schema/json.ts";
import { type Field, joinPath, type Shape, type Struct, shapeOf } from "../schema/shape.ts";
import type { Verdict } from "./verdict.ts";
import { verdicts } from "./verdicts.ts";

const unsupported: Verdict = {
  level: "refused",
  note: "Skein does not support this field. Remove it",
};

const reportByLevel = { warns: "warn", alerts: "alert", refused: "forbidden" } as const;

export function checkSupport(type: GroupVersionKind, object: KubeObject, findings: Findings): void {
  check(shapeOf(type), object, "", findings);
}

/** Whether the generic server handles a field, with all that is inside it. */
export function isGenericField({ id, fields }: Struct, name: string): boolean {
  return (
    id.startsWith("meta.") ||
    (fields.has("metadata") && ["apiVersion", "kind", "metadata", "status"].includes(name))
  );
}

export function findVerdict(struct: Struct, name: string): Verdict | undefined {
  return verdicts[`${struct.name}.${name}`] ?? (name === "spec" ? { level: "works" } : undefined);
}

function check(shape: Shape, value: unknown, path: string, findings: Findings): void {
  if (shape.kind === "list")
    for (const [i, item] of asList(value).entries())
      check(shape.item, item, `${path}[${i}]`, findings);
  if (shape.kind !== "struct") return;
  for (const [name, child] of Object.entries(asObject(value))) {
    const field = shape.fields.get(name);
    if (!field || isGenericField(shape, name)) continue;
    const at = joinPath(path, name);
    const { level, note = "", except = [false, 0] } = findVerdict(shape, name) ?? unsupported;
    if (level === "works") check(field.shape, child, at, findings);
    else if (isEmpty(field, child) || except.some((allowed) => sameValue(allowed, child))) continue;
    else findings[reportByLevel[level]](at, note);
  }
}

/** Charts write `seLinuxOptions: {}` to ask for nothing, but `csi: {}` asks for a kind of volume. */
function isEmpty({ shape, zero }: Field, value: unknown): boolean {
  if (value === undefined || value === "") return true;
  if (shape.kind === "scalar") return zero === "fill" && value === "0";
  if (shape.kind !== "struct") return isZero(value);
  const fields = [...shape.fields];
  const isChoice =
    /(Source|Projection|Filter)$/.test(shape.name) || fields.some(([, { required }]) => required);
  return (
    (zero === "fill" || !isChoice) &&
    fields.every(([name, field]) => isEmpty(field, asObject(value)[name]))
  );
}
