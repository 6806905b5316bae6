// Parser for the env file format of Compose.

import type { Position } from "../../model/spec/service-spec.ts";
import { containsNul } from "../schema/tree.ts";
import type { Diagnostics } from "./diagnostics.ts";
import { describeMissingVariable, interpolate } from "./interpolate.ts";
import { withLineFeeds } from "./line-breaks.ts";
import type { ProjectBudget } from "./project-budget.ts";

const maxEnvFileLength = 2 ** 20;
/** Enough for certificates. Limited because each additional line rescans the value. */
const maxLinesPerValue = 200;

const assignment = /^\s*(?:export\s+)?([^\s=:#"']+)\s*(?:[=:](.*))?$/s;
/** The engine's own format, in which a colon is part of the key. */
const rawAssignment = /^\s*(?:export\s+)?([^\s=#"']+)\s*(?:=(.*))?$/s;

/**
 * Parses `KEY=value` and `KEY: value` lines as Compose does.
 * - `#` starts a comment, and `export` may precede a key.
 * - Single quotes are literal, and double quotes support escapes such as `\n`.
 * - Outside single quotes, variables come from the environment, then from earlier lines.
 * - A bare key takes its value from the environment.
 */
export function readEnvFile(
  file: { readonly name: string; readonly text: string },
  options: {
    readonly environment: Readonly<Record<string, string>>;
    readonly diagnostics: Diagnostics;
    readonly budget: ProjectBudget;
    /**
     * The variables of earlier files, which this one may use and override. Included in the result.
     */
    readonly before?: ReadonlyMap<string, string>;
    /** Reads values literally, without quoting or interpolation. */
    readonly isRaw?: boolean;
  },
): ReadonlyMap<string, string> {
  const values = new Map(options.before);
  const { environment, diagnostics, budget } = options;
  if (file.text.length > maxEnvFileLength) {
    diagnostics.problem(
      { file: file.name, line: 1, column: 1 },
      "the file is larger than 1 MiB",
      "split it into several files",
    );
    return values;
  }
  const nul = file.text.indexOf("\0");
  if (nul >= 0) {
    const before = file.text.slice(0, nul).split("\n");
    const position = {
      file: file.name,
      line: before.length,
      column: (before.at(-1) ?? "").length + 1,
    };
    diagnostics.problem(position, `the file ${containsNul}`, "save it as UTF-8 text");
    return values;
  }
  // One object for all lines: copying it for each would take quadratic time.
  const known: Record<string, string> = Object.assign(
    Object.create(null),
    Object.fromEntries(values),
    environment,
  );
  const lines = withLineFeeds(file.text).split(/\r?\n/);
  const start = { file: file.name, line: 1, column: 1 };
  budget.spend({ values: Object.keys(known).length + lines.length }, start);
  for (let index = 0; index < lines.length; index += 1) {
    const position: Position = { file: file.name, line: index + 1, column: 1 };
    const parts = (options.isRaw ? rawAssignment : assignment).exec(lines[index] ?? "");
    if (/^\s*(?:#|$)/.test(lines[index] ?? "")) continue;
    if (parts === null) {
      // Do not quote the line: it may be part of an unquoted private key.
      const hint = "put quotes around a multi-line value";
      diagnostics.problem(position, "this is not a `KEY=value` line", hint);
      continue;
    }
    const [, key = "", written] = parts;
    if (written === undefined) {
      const value = known[key];
      if (value !== undefined) values.set(key, value);
      continue;
    }
    if (options.isRaw) {
      values.set(key, written);
      continue;
    }
    let raw = written.replace(/^[ \t]+/, "");
    // A comment needs a space before it. Otherwise it is a value, such as a colour.
    if (raw.startsWith("#") && raw !== written) raw = "";
    // A quoted value may span several lines.
    const lastIndex = Math.min(lines.length - 1, index + maxLinesPerValue - 1);
    while (index < lastIndex && hasOpenQuote(raw)) {
      index += 1;
      raw += `\n${lines[index] ?? ""}`;
    }
    const value = readValue(raw, { environment: known, diagnostics, position });
    budget.spend({ length: Math.max(0, value.length - raw.length) }, position);
    values.set(key, value);
    if (!Object.hasOwn(environment, key)) known[key] = value;
  }
  return values;
}

/** Reads a project's `.env`, or the files that replace it, as interpolation variables. */
export function readDotEnv(
  files: readonly { readonly name: string; readonly text: string }[],
  options: {
    readonly environment: Readonly<Record<string, string>>;
    readonly diagnostics: Diagnostics;
    readonly budget: ProjectBudget;
  },
): Readonly<Record<string, string>> {
  let values: ReadonlyMap<string, string> = new Map();
  for (const file of files) values = readEnvFile(file, { ...options, before: values });
  return Object.fromEntries(values);
}

const closedDouble = /^"((?:[^"\\]|\\.)*)"[ \t]*(?:#.*)?$/s;
const closedSingle = /^'([^']*)'[ \t]*(?:#.*)?$/s;
/** A single-quoted value that contains `\'`. Does not match a path that ends in a backslash. */
const closedEscaped = /^'((?:[^'\\]|\\.)*)'[ \t]*(?:#.*)?$/s;

const openQuote = /^(?:"(?:[^"\\]|\\.)*|'(?:[^'\\]|\\.)*)\\?$/s;

function hasOpenQuote(raw: string): boolean {
  return openQuote.test(raw) && parseSingleQuoted(raw) === undefined;
}

function parseSingleQuoted(raw: string): string | undefined {
  return closedSingle.exec(raw)?.[1] ?? closedEscaped.exec(raw)?.[1]?.replaceAll("\\'", "'");
}

function readValue(
  raw: string,
  context: {
    readonly environment: Readonly<Record<string, string>>;
    readonly diagnostics: Diagnostics;
    readonly position: Position;
  },
): string {
  const { environment, diagnostics, position } = context;
  if (hasOpenQuote(raw)) {
    diagnostics.problem(position, "the quote is not closed", "end the value with the same quote");
    return "";
  }
  const single = parseSingleQuoted(raw);
  if (single !== undefined) return single;
  const double = closedDouble.exec(raw)?.[1];
  if (double === undefined && /^["']/.test(raw)) {
    const hint = "move it inside the quotes, or to its own line";
    diagnostics.problem(position, "unexpected text after the closing quote", hint);
    return "";
  }
  const text = double === undefined ? raw.replace(/\s#.*$/, "").trim() : decodeEscapes(double);
  const result = interpolate(text, environment);
  if (result.kind === "failed") {
    diagnostics.problem(position, result.message, result.hint);
    return "";
  }
  for (const { name } of result.missing) {
    diagnostics.notice(position, ...describeMissingVariable(name));
  }
  return result.text;
}

const escapes: Readonly<Record<string, string>> = {
  a: "\x07",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
  v: "\v",
  $: "$$",
  '"': '"',
  "\\": "\\",
};

/** Keeps unknown escapes, since patterns and paths contain backslashes. */
function decodeEscapes(text: string): string {
  return text.replace(/\\(.)/gs, (all, letter: string) => escapes[letter] ?? all);
}
