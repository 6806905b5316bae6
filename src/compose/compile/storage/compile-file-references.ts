import { findClosestMatch } from "../../../lib/did-you-mean.ts";
import type { FileSpec, MountSpec, TaskTemplate } from "../../../model/spec/service-spec.ts";
import { resolveValueTarget } from "../../../model/spec/storage/stored-value-mounts.ts";
import {
  defaultValueMode,
  isStoredValueName,
  type ValueMount,
  valueNameRule,
} from "../../../model/spec/storage/stored-value-spec.ts";
import { isDefaultValue } from "../../load/check-key.ts";
import { type PositionedText, Section } from "../../load/section.ts";
import { excerpt } from "../../schema/tree.ts";
import type { DeclaredFiles } from "./compile-files.ts";

type Context = {
  readonly kind: ValueMount["kind"];
  readonly declared: readonly FileSpec[];
  readonly diagnostics: Section["diagnostics"];
};

/** Compiles a service's `configs` and `secrets`, sorted by target so that order does not matter. */
export function compileFileReferences(
  service: Section,
  files: DeclaredFiles,
  mounts: readonly MountSpec[],
): Pick<TaskTemplate, "values"> {
  const { diagnostics } = service;
  const uses = new Map<string, ValueMount>();
  for (const kind of ["config", "secret"] as const) {
    const tree = service.tree(`${kind}s`);
    if (tree === undefined || isDefaultValue(tree, [])) continue;
    for (const item of service.items(`${kind}s`)) {
      const use = compileReference(item, { kind, declared: files[`${kind}s`], diagnostics });
      if (use === undefined) continue;
      const { target } = use;
      const isConflict = JSON.stringify(uses.get(target) ?? use) !== JSON.stringify(use);
      if (isConflict || target === "/" || mounts.some((mount) => mount.target === target)) {
        const message = `the target \`${excerpt(target)}\` is already in use in the container`;
        diagnostics.problem(item.position, message, `give the ${kind} another \`target\``);
      }
      uses.set(target, use);
    }
  }
  const values = [...uses.values()].sort((a, b) => (a.target < b.target ? -1 : 1));
  return values.length === 0 ? {} : { values };
}

function compileReference(
  item: PositionedText | Section,
  context: Context,
): ValueMount | undefined {
  const { kind } = context;
  if (!(item instanceof Section)) {
    const name = resolveDeclaredName(item, context);
    return name === undefined
      ? undefined
      : { kind, name, target: resolveValueTarget(kind, item.text) };
  }
  if (!item.has("source")) item.reject("source", `a key of the top-level \`${kind}s\``);
  const [text, target] = [item.text("source"), item.text("target")];
  const [mode, uid, gid] = [compileMode(item), item.integer("uid"), item.integer("gid")];
  if (text === undefined) return undefined;
  const use = compileReference({ text, position: item.positionOf("source") }, context);
  return (
    use && {
      ...use,
      ...(target !== undefined && { target: resolveValueTarget(kind, target) }),
      ...(mode !== defaultValueMode && { mode }),
      ...(uid !== undefined && { uid }),
      ...(gid !== undefined && { gid }),
    }
  );
}

/** Resolves the manifest key of a config or secret to its name in the cluster. */
export function resolveDeclaredName(
  { text, position }: PositionedText,
  context: Context,
): string | undefined {
  const { kind, declared, diagnostics } = context;
  const subject = `the ${kind} \`${excerpt(text)}\``;
  const file = declared.find(({ key }) => key === text);
  if (file === undefined) {
    const keys = declared.map(({ key }) => key);
    const suggestion = findClosestMatch(text, keys);
    const hint = suggestion
      ? `did you mean \`${suggestion}\`?`
      : `add it to the top-level \`${kind}s\``;
    diagnostics.problem(position, `${subject} is not declared`, hint);
    return undefined;
  }
  const { name, source } = file;
  const conflicting = declared.find(
    (each) => each.name === name && JSON.stringify(each.source) !== JSON.stringify(source),
  );
  if (conflicting !== undefined) {
    const message = `${subject} has the same name as \`${excerpt(conflicting.key)}\`, but a different source`;
    diagnostics.problem(position, message, "give one of them another `name`");
  } else if (!isStoredValueName(kind, name)) {
    const message = `${subject} cannot be named \`${excerpt(name)}\``;
    diagnostics.problem(position, message, `give it a \`name\` of ${valueNameRule}`);
  }
  return name;
}

/** As in Docker, a number without a leading zero is decimal, unless it is only valid as octal. */
function compileMode(use: Section): number {
  const text = use.text("mode");
  const tree = use.tree("mode");
  if (text === undefined || tree?.kind !== "scalar") return defaultValueMode;
  if (tree.type === "number" && /^[1-9]\d*$/.test(text) && Number(text) <= 0o777) {
    if (/^(?:400|440|444|500)$/.test(text)) {
      const message = `\`mode: ${text}\` is decimal, and means 0${Number(text).toString(8)}`;
      use.diagnostics.notice(tree.position, message, `write \`0${text}\``);
    }
    return Number(text);
  }
  const digits = /^(?:0o)?0*([0-7]{1,3})$/.exec(text)?.[1];
  if (digits === undefined) use.reject("mode", "permissions such as `0440`");
  return digits === undefined ? defaultValueMode : Number.parseInt(digits, 8);
}
