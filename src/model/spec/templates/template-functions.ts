import { TemplateError } from "./template-syntax.ts";

/** A record stands for one of Go's structs. */
export type Value =
  | string
  | number
  | boolean
  | Map<string, string>
  | { readonly [field: string]: Value };

/** Those of Go that mean something for texts, and Swarm's `join`; `and` and `or` are the filler's. */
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
    map instanceof Map ? (map.get(printed(key)) ?? "") : cannotFill("`index` needs labels"),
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

/** As Go prints it. */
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
  return value ?? cannotFill("a function lacks an argument");
}

function bytesOf(value: Value | undefined): Uint8Array {
  return new TextEncoder().encode(printed(value));
}

function compare(first: Value | undefined, second: Value | undefined): number {
  const [left, right] = [given(first), given(second)];
  if (typeof left !== typeof right || typeof left === "object") {
    cannotFill('values of different kinds are compared (a slot is text, such as `"1"`)');
  }
  return left === right ? 0 : left < right ? -1 : 1;
}

function slice(bytes: Uint8Array, from: Value, to: Value = bytes.length): string {
  if (typeof from !== "number" || typeof to !== "number") cannotFill("`slice` needs numbers");
  if (from < 0 || from > to || to > bytes.length) cannotFill("`slice` reaches beyond its text");
  return new TextDecoder().decode(bytes.subarray(from, to));
}

/** With a space between two values of which neither is text. */
function print(values: readonly Value[]): string {
  const isApart = (i: number) => typeof (values[i] ?? "") !== "string";
  return values
    .map((each, i) => (isApart(i - 1) && isApart(i) ? " " : "") + printed(each))
    .join("");
}

function printf(format: string, values: Iterator<Value, undefined>): string {
  return format.replace(/%([-0]?)(\d{0,3})(?:\.(\d+))?(.?)/g, (_, flag, width, most, verb) => {
    if (verb === "%") return "%";
    if (!/[svdtq]/.test(verb)) cannotFill("`printf` knows `%s`, `%v`, `%d`, `%t` and `%q`");
    const cut = printed(values.next().value).slice(0, most && Number(most));
    const text = verb === "q" ? JSON.stringify(cut) : cut;
    return flag === "-" ? text.padEnd(Number(width)) : text.padStart(Number(width), flag || " ");
  });
}
