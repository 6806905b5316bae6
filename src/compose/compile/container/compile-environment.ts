// Compiles a container's environment variables and labels.

import type { Diagnostics } from "../../load/diagnostics.ts";
import { readEnvFile } from "../../load/env-file.ts";
import { type FileContext, readNamedFile } from "../../load/named-file.ts";
import { Section } from "../../load/section.ts";
import { shortened, withoutValue } from "../../schema/tree.ts";

export type EnvironmentContext = FileContext & {
  readonly environment: Readonly<Record<string, string>>;
};

/** Merges `env_file` and `environment`. The latter takes precedence. */
export function compileEnvironment(
  service: Section,
  context: EnvironmentContext,
): Readonly<Record<string, string>> {
  const own = ownVariables(service, context);
  const ownValues = [...own].filter((entry): entry is [string, string] => entry[1] !== undefined);
  // As in Compose, the shell's variables win when interpolating, but not in the container.
  const environment = { ...Object.fromEntries(ownValues), ...context.environment };
  const values = new Map(readEnvFiles(service, { ...context, environment }));
  for (const [key, value] of own) {
    if (value === undefined) values.delete(key);
    else values.set(key, value);
  }
  return toRecord(values);
}

/** Compiles the `environment` of a section that has no `env_file`. */
export function compileVariables(
  section: Section,
  context: EnvironmentContext,
): Readonly<Record<string, string>> {
  const values = new Map<string, string>();
  for (const [key, value] of ownVariables(section, context))
    if (value !== undefined) values.set(key, value);
  return toRecord(values);
}

/** Reads `environment`. A variable that should be inherited but is unset maps to `undefined`. */
function ownVariables(
  service: Section,
  { environment, diagnostics }: EnvironmentContext,
): ReadonlyMap<string, string | undefined> {
  const own = new Map<string, string | undefined>();
  for (const [key, { text, position }] of service.pairs("environment")) {
    const inherited = Object.hasOwn(environment, key) ? environment[key] : undefined;
    const value = text ?? inherited;
    if (/^$|=|^\s|\s$|:\s/.test(key)) {
      const what = `\`${withoutValue(key)}\` is not a valid environment variable name`;
      const hint = /\s/.test(key) ? "write `KEY=value`, without spaces" : undefined;
      diagnostics.problem(position, what, hint);
      continue;
    }
    if (value === undefined) {
      const what = `the variable \`${key}\` is not set in your environment, so the container does not get it`;
      diagnostics.remark(position, what);
    }
    own.set(key, value);
  }
  return own;
}

/** Reads and merges the files listed in `env_file`. */
function readEnvFiles(service: Section, context: EnvironmentContext): ReadonlyMap<string, string> {
  let values: ReadonlyMap<string, string> = new Map();
  for (const item of service.items("env_file")) {
    const path = item instanceof Section ? item.text("path") : item.text;
    const isRequired = item instanceof Section ? (item.boolean("required") ?? true) : true;
    const isRaw = item instanceof Section && item.choice("format", ["raw"]) === "raw";
    if (item instanceof Section && !item.has("path")) {
      context.diagnostics.problem(item.position, "the entry of `env_file` has no `path`");
    }
    if (path === undefined) continue;
    const hint = "add the file, or write `{path: …, required: false}`";
    const file = readNamedFile({ path, position: item.position, isRequired, hint }, context);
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
    const file = readNamedFile({ path, position }, context);
    for (const [key, value] of file === undefined ? [] : readEnvFile(file, context)) {
      if (key.startsWith("skein.")) {
        const what = `the label \`${shortened(key)}\` in ${shortened(path)} is reserved`;
        context.diagnostics.problem(position, what, "use a name that does not start with `skein.`");
      } else labels.set(key, value);
    }
  }
  return toRecord(labels);
}

/** Compiles a section's `labels`, and rejects those reserved for Skein. */
export function compileLabels(
  section: Section | undefined,
  diagnostics: Diagnostics,
): Readonly<Record<string, string>> {
  const labels = new Map<string, string>();
  for (const [key, { text, position }] of section?.pairs("labels") ?? []) {
    if (key === "" || key.startsWith("skein.")) {
      const what =
        key === "" ? "a label needs a name" : `the label \`${shortened(key)}\` is reserved`;
      diagnostics.problem(position, what, "use a name that does not start with `skein.`");
    } else labels.set(key, text ?? "");
  }
  return toRecord(labels);
}

/** Sorted, and safe for keys such as `__proto__`. */
function toRecord(values: ReadonlyMap<string, string>): Readonly<Record<string, string>> {
  return Object.fromEntries([...values].sort(([left], [right]) => (left < right ? -1 : 1)));
}
