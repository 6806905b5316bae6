// Compiles a container's environment variables and labels.

import { overrideLabels } from "../../../model/spec/overrides.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import { readEnvFile } from "../../load/env-file.ts";
import { type FileContext, readReferencedFile } from "../../load/referenced-file.ts";
import { Section } from "../../load/section.ts";
import { excerpt, redactLineValue } from "../../schema/tree.ts";

export type EnvironmentContext = FileContext & {
  readonly environment: Readonly<Record<string, string>>;
};

/** Merges `env_file` and `environment`. The latter takes precedence. */
export function compileEnvironment(
  service: Section,
  context: EnvironmentContext,
): Readonly<Record<string, string>> {
  if (!service.has("env_file")) return compileVariables(service, context);
  const inline = readInlineVariables(service, context);
  const inlineValues = [...inline].filter(
    (entry): entry is [string, string] => entry[1] !== undefined,
  );
  // As in Compose, the shell's variables win when interpolating, but not in the container.
  const environment = { ...Object.fromEntries(inlineValues), ...context.environment };
  const values = new Map(readEnvFiles(service, { ...context, environment }));
  for (const [key, value] of inline) {
    if (value === undefined) values.delete(key);
    else values.set(key, value);
  }
  return toSortedRecord(values);
}

/** Compiles the `environment` of a section that has no `env_file`. */
export function compileVariables(
  section: Section,
  context: EnvironmentContext,
): Readonly<Record<string, string>> {
  const values = new Map<string, string>();
  for (const [key, value] of readInlineVariables(section, context))
    if (value !== undefined) values.set(key, value);
  return toSortedRecord(values);
}

/** Reads `environment`. A variable that should be inherited but is unset maps to `undefined`. */
function readInlineVariables(
  service: Section,
  { environment, diagnostics }: EnvironmentContext,
): ReadonlyMap<string, string | undefined> {
  const inline = new Map<string, string | undefined>();
  for (const [key, { text, position }] of service.pairs("environment")) {
    const inherited = Object.hasOwn(environment, key) ? environment[key] : undefined;
    const value = text ?? inherited;
    if (/^$|=|^\s|\s$|:\s/.test(key)) {
      const message = `\`${redactLineValue(key)}\` is not a valid environment variable name`;
      const hint = /\s/.test(key) ? "write `KEY=value`, without spaces" : "rename the variable";
      diagnostics.problem(position, message, hint);
      continue;
    }
    if (value === undefined) {
      const message = `the variable \`${key}\` is not set in your environment, so the container does not get it`;
      diagnostics.remark(position, message, "export it, or give it a value here");
    }
    inline.set(key, value);
  }
  return inline;
}

/** Reads and merges the files listed in `env_file`. */
function readEnvFiles(service: Section, context: EnvironmentContext): ReadonlyMap<string, string> {
  let values: ReadonlyMap<string, string> = new Map();
  for (const item of service.items("env_file")) {
    const path = item instanceof Section ? item.text("path") : item.text;
    const isRequired = item instanceof Section ? (item.boolean("required") ?? true) : true;
    const isRaw = item instanceof Section && item.choice("format", ["raw"]) === "raw";
    if (item instanceof Section && !item.has("path")) {
      context.diagnostics.problem(
        item.position,
        "the entry of `env_file` has no `path`",
        "write for example `path: app.env`",
      );
    }
    if (path === undefined) continue;
    const hint = "add the file, or write `{path: …, required: false}`";
    const file = readReferencedFile({ path, position: item.position, isRequired, hint }, context);
    if (file !== undefined) values = readEnvFile(file, { ...context, isRaw, before: values });
  }
  return values;
}

/** Reads the files listed in `label_file`. Later files take precedence. */
export function compileLabelFiles(
  service: Section,
  context: EnvironmentContext,
): Readonly<Record<string, string>> {
  const labels = new Map<string, string>();
  for (const { text: path, position } of service.texts("label_file")) {
    const file = readReferencedFile({ path, position }, context);
    for (const [key, value] of file === undefined ? [] : readEnvFile(file, context)) {
      if (key.startsWith("skein.")) {
        const message = `the label \`${excerpt(key)}\` in ${excerpt(path)} is reserved`;
        context.diagnostics.problem(
          position,
          message,
          "use a name that does not start with `skein.`",
        );
      } else labels.set(key, value);
    }
  }
  return toSortedRecord(labels);
}

/** Compiles a section's `labels`, and rejects those reserved for Skein. */
export function compileLabels(
  section: Section | undefined,
  diagnostics: Diagnostics,
  /** The reserved labels that users may set here. */
  allowed: readonly string[] = [],
): Readonly<Record<string, string>> {
  const labels = new Map<string, string>();
  for (const [key, { text, position }] of section?.pairs("labels") ?? []) {
    if (overrideLabels.includes(key) && !allowed.includes(key)) {
      diagnostics.problem(
        position,
        `the label \`${key}\` has no effect here`,
        "move it to `deploy.labels`",
      );
    } else if (key === "" || (key.startsWith("skein.") && !allowed.includes(key))) {
      const message =
        key === "" ? "a label needs a name" : `the label \`${excerpt(key)}\` is reserved`;
      diagnostics.problem(position, message, "use a name that does not start with `skein.`");
    } else labels.set(key, text ?? "");
  }
  return toSortedRecord(labels);
}

/** Sorted, and safe for keys such as `__proto__`. */
export function toSortedRecord<Value>(
  entries: Iterable<readonly [string, Value]>,
): Record<string, Value> {
  return Object.fromEntries([...entries].sort(([left], [right]) => (left < right ? -1 : 1)));
}
