import type { Position } from "../../model/spec/service-spec.ts";
import { holdsNul } from "../schema/tree.ts";
import type { Diagnostics } from "./diagnostics.ts";
import { interpolate, missingVariable } from "./interpolate.ts";

const maxEnvFileLength = 2 ** 20;
/** Enough for certificates; each line more reads the value once more. */
const maxLinesPerValue = 200;

const assignment = /^\s*(?:export\s+)?([^\s=:#"']+)\s*(?:[=:](.*))?$/s;
/** As the engine itself reads files: a colon belongs to the key. */
const rawAssignment = /^\s*(?:export\s+)?([^\s=#"']+)\s*(?:=(.*))?$/s;

/**
 * Reads `KEY=value` or `KEY: value` lines as Compose does: `#` starts a comment, `export` may go
 * before a key, single quotes keep everything, double quotes know `\n`, and what is not in single
 * quotes may use variables of the environment, which go first, and of the lines before. A key
 * alone takes its value from the environment. The result has what the files before say, too.
 */
export function readEnvFile(
  file: { readonly name: string; readonly text: string },
  options: {
    readonly environment: Readonly<Record<string, string>>;
    readonly diagnostics: Diagnostics;
    /** What the files before this one say: its lines may use that, and replace it. */
    readonly before?: ReadonlyMap<string, string>;
    /** Takes values as they stand: quotes and dollar signs mean nothing. */
    readonly isRaw?: boolean;
  },
): ReadonlyMap<string, string> {
  const values = new Map(options.before);
  const { environment, diagnostics } = options;
  if (file.text.length > maxEnvFileLength) {
    diagnostics.problem({ file: file.name, line: 1, column: 1 }, "the file is larger than 1 MiB");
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
    diagnostics.problem(position, `the file ${holdsNul}`, "save it as text in UTF-8");
    return values;
  }
  // One object for all lines: copying it for each would take quadratic time.
  const known: Record<string, string> = Object.assign(
    Object.create(null),
    Object.fromEntries(values),
    environment,
  );
  const lineEnd = file.text.includes("\n") ? /\r?\n/ : "\r";
  const lines = file.text.replace(/^\uFEFF/, "").split(lineEnd);
  for (let index = 0; index < lines.length; index += 1) {
    const position: Position = { file: file.name, line: index + 1, column: 1 };
    const parts = (options.isRaw ? rawAssignment : assignment).exec(lines[index] ?? "");
    if (/^\s*(?:#|$)/.test(lines[index] ?? "")) continue;
    if (parts === null) {
      // Not repeated: it may be a line of a key that lacks its quotes.
      const hint = "put a value of several lines into quotes";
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
    // Before a comment stands a space; without one it is a value, such as a colour.
    if (raw.startsWith("#") && raw !== written) raw = "";
    // A quoted value may go on over several lines.
    const lastIndex = Math.min(lines.length - 1, index + maxLinesPerValue - 1);
    while (index < lastIndex && isOpen(raw)) {
      index += 1;
      raw += `\n${lines[index] ?? ""}`;
    }
    const value = readValue(raw, { environment: known, diagnostics, position });
    values.set(key, value);
    if (!Object.hasOwn(environment, key)) known[key] = value;
  }
  return values;
}

/** A project's own `.env`, or the files instead of it, as variables for its manifest. */
export function readDotEnv(
  files: readonly { readonly name: string; readonly text: string }[],
  options: {
    readonly environment: Readonly<Record<string, string>>;
    readonly diagnostics: Diagnostics;
  },
): Readonly<Record<string, string>> {
  let values: ReadonlyMap<string, string> = new Map();
  for (const file of files) values = readEnvFile(file, { ...options, before: values });
  return Object.fromEntries(values);
}

const closedDouble = /^"((?:[^"\\]|\\.)*)"[ \t]*(?:#.*)?$/s;
const closedSingle = /^'([^']*)'[ \t]*(?:#.*)?$/s;
/** The same with `\'` in it; a path that ends with a backslash is no such text. */
const closedEscaped = /^'((?:[^'\\]|\\.)*)'[ \t]*(?:#.*)?$/s;

const open = /^(?:"(?:[^"\\]|\\.)*|'(?:[^'\\]|\\.)*)\\?$/s;

function isOpen(raw: string): boolean {
  return open.test(raw) && singleQuoted(raw) === undefined;
}

function singleQuoted(raw: string): string | undefined {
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
  if (isOpen(raw)) {
    diagnostics.problem(position, "the quote is not closed");
    return "";
  }
  const single = singleQuoted(raw);
  if (single !== undefined) return single;
  const double = closedDouble.exec(raw)?.[1];
  if (double === undefined && /^["']/.test(raw)) {
    const hint = "put it into the quotes, or on a line of its own";
    diagnostics.problem(position, "something stands behind the closing quote", hint);
    return "";
  }
  const text = double === undefined ? raw.replace(/\s#.*$/, "").trim() : unescaped(double);
  const result = interpolate(text, environment);
  if (result.kind === "failed") {
    diagnostics.problem(position, result.message, result.hint);
    return "";
  }
  for (const { name } of result.missing) {
    diagnostics.notice(position, ...missingVariable(name));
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

/** What is no escape stays as it is: patterns and paths have backslashes of their own. */
function unescaped(text: string): string {
  return text.replace(/\\(.)/gs, (all, letter: string) => escapes[letter] ?? all);
}
