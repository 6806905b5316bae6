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

/**
 * A refused field that `previous` has too was stored by an earlier release. It is only an alert, so
 * that the object can still be suspended or scaled.
 */
export function checkSupport(
  type: GroupVersionKind,
  object: KubeObject,
  findings: Findings,
  previous?: KubeObject,
): void {
  const shape = shapeOf(type);
  let stored: ReadonlySet<string> | undefined;
  const wasStored = (path: string) => {
    stored ??= new Set(listUnsupported(shape, previous, "").map(({ at }) => at));
    return stored.has(path);
  };
  for (const { at, level, note } of listUnsupported(shape, object, ""))
    findings[level === "refused" && wasStored(at) ? "alert" : reportByLevel[level]](at, note);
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

type Unsupported = {
  readonly at: string;
  readonly level: keyof typeof reportByLevel;
  readonly note: string;
};

function* listUnsupported(shape: Shape, value: unknown, path: string): Generator<Unsupported> {
  if (shape.kind === "list")
    for (const [i, item] of asList(value).entries())
      yield* listUnsupported(shape.item, item, `${path}[${i}]`);
  if (shape.kind !== "struct") return;
  for (const [name, child] of Object.entries(asObject(value))) {
    const field = shape.fields.get(name);
    if (!field || isGenericField(shape, name)) continue;
    const at = joinPath(path, name);
    const { level, note = "", except = [false, 0] } = findVerdict(shape, name) ?? unsupported;
    if (level === "works") yield* listUnsupported(field.shape, child, at);
    else if (isEmpty(field, child) || except.some((allowed) => sameValue(allowed, child))) continue;
    else yield { at, level, note };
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
