// The built-in functions of Go templates.

import { TemplateError } from "./template-syntax.ts";

/** A template value. A record represents a Go struct. */
export type Value =
  | string
  | number
  | boolean
  | Map<string, string>
  | { readonly [field: string]: Value };

/**
 * Go's functions that apply to strings, plus Swarm's `join`. The evaluator short-circuits `and` and
 * `or` itself.
 */
export const builtInFunctions: Readonly<Record<string, (operands: readonly Value[]) => Value>> = {
  not: ([value]) => !isTrue(given(value)),
  eq: ([left, first, ...more]) => [first, ...more].some((right) => compare(left, right) === 0),
  ne: ([left, right]) => compare(left, right) !== 0,
  lt: ([left, right]) => compare(left, right) < 0,
  le: ([left, right]) => compare(left, right) <= 0,
  gt: ([left, right]) => compare(left, right) > 0,
  ge: ([left, right]) => compare(left, right) >= 0,
  len: ([value]) => (value instanceof Map ? value.size : bytesOf(value).length),
  index: ([map, key]) =>
    map instanceof Map ? (map.get(printed(key)) ?? "") : cannotFill("`index` only works on labels"),
  slice: ([text, from = 0, to]) => slice(bytesOf(text), from, to),
  join: ([separator, ...values]) => values.map(printed).join(printed(separator)),
  print,
  println: (values) => `${values.map(printed).join(" ")}\n`,
  printf: ([format, ...values]) => printf(printed(format), values.values()),
  urlquery: (values) =>
    encodeURIComponent(print(values).toWellFormed())
      .replace(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`)
      .replaceAll("%20", "+"),
};

export function cannotFill(why: string): never {
  throw new TemplateError(why);
}

export function isTrue(value: Value): boolean {
  return value instanceof Map ? value.size > 0 : Boolean(value);
}

/** Formats a value like Go's `%v`. */
export function printed(value: Value | undefined): string {
  if (typeof value !== "object") return String(given(value));
  if (!(value instanceof Map)) return `{${Object.values(value).map(printed).join(" ")}}`;
  const pairs = sortedEntries(value).map((pair) => pair.join(":"));
  return `map[${pairs.join(" ")}]`;
}

export function sortedEntries(map: ReadonlyMap<string, string>): readonly [string, string][] {
  return [...map].sort(([left], [right]) => compare(left, right));
}

function given(value: Value | undefined): Value {
  return value ?? cannotFill("a function call is missing an argument");
}

function bytesOf(value: Value | undefined): Uint8Array {
  return new TextEncoder().encode(printed(value));
}

function compare(first: Value | undefined, second: Value | undefined): number {
  const [left, right] = [given(first), given(second)];
  if (typeof left !== typeof right || typeof left === "object") {
    cannotFill('cannot compare values of different types (a slot is a string, such as `"1"`)');
  }
  return left === right ? 0 : left < right ? -1 : 1;
}

function slice(bytes: Uint8Array, from: Value, to: Value = bytes.length): string {
  if (typeof from !== "number" || typeof to !== "number")
    cannotFill("`slice` indexes must be numbers");
  if (from < 0 || from > to || to > bytes.length) cannotFill("`slice` index is out of range");
  return new TextDecoder().decode(bytes.subarray(from, to));
}

/** Like Go's `Sprint`, adds a space between two values if neither is a string. */
function print(values: readonly Value[]): string {
  const isApart = (i: number) => typeof (values[i] ?? "") !== "string";
  return values
    .map((each, i) => (isApart(i - 1) && isApart(i) ? " " : "") + printed(each))
    .join("");
}

function printf(format: string, values: Iterator<Value, undefined>): string {
  return format.replace(/%([-0]?)(\d{0,3})(?:\.(\d+))?(.?)/g, (_, flag, width, most, verb) => {
    if (verb === "%") return "%";
    if (!/[svdtq]/.test(verb)) cannotFill("`printf` supports only `%s`, `%v`, `%d`, `%t` and `%q`");
    const cut = printed(values.next().value).slice(0, most && Number(most));
    const text = verb === "q" ? JSON.stringify(cut) : cut;
    return flag === "-" ? text.padEnd(Number(width)) : text.padStart(Number(width), flag || " ");
  });
}
