/** Parsers for the scalar values of a manifest. Each returns `undefined` for invalid input. */

import { parseDuration } from "../../lib/units.ts";

const maxDurationMs = 366 * 86_400_000;

/** Parses a duration of at most one year into milliseconds. */
export function readDuration(text: string): number | undefined {
  const ms = parseDuration(text);
  return ms !== undefined && ms <= maxDurationMs ? ms : undefined;
}

/** Parses a CPU count such as `0.5` into millicores. */
export function readCpuMillis(text: string): number | undefined {
  const count = readNumber(text, { minimum: 0.001, maximum: 1_024 });
  return count === undefined ? undefined : Math.round(count * 1_000);
}

/** Parses a decimal integer within a range. */
export function readInteger(
  text: string,
  range: { readonly minimum: number; readonly maximum: number },
): number | undefined {
  if (!/^-?\d{1,15}$/.test(text)) return undefined;
  const value = Number(text);
  return value >= range.minimum && value <= range.maximum ? value : undefined;
}

/** Numbers as written in YAML and Compose: `0.5`, `.5`, `5.`, `1e-1`. */
export const decimalPattern = "^-?(?:[0-9]+(?:\\.[0-9]*)?|\\.[0-9]+)(?:[eE][-+]?[0-9]+)?$";
const decimal = new RegExp(decimalPattern);

/** Parses a decimal number within a range. */
export function readNumber(
  text: string,
  range: { readonly minimum: number; readonly maximum: number },
): number | undefined {
  if (!decimal.test(text)) return undefined;
  const value = Number(text);
  return value >= range.minimum && value <= range.maximum ? value : undefined;
}

/** Parses a boolean. Like Compose, it accepts the YAML 1.1 spellings. */
export function readBoolean(text: string): boolean | undefined {
  if (/^(?:true|yes|y|on)$/i.test(text)) return true;
  return /^(?:false|no|n|off)$/i.test(text) ? false : undefined;
}

/** Parses a TCP or UDP port number. */
export function readPort(text: string): number | undefined {
  return readInteger(text, { minimum: 1, maximum: 65_535 });
}

/** Parses `8000` or the inclusive range `8000-8010`. */
export function readPortRange(
  text: string,
): { readonly first: number; readonly last: number } | undefined {
  const [start = "", end, ...rest] = text.split("-");
  const first = readPort(start);
  const last = end === undefined ? first : readPort(end);
  if (first === undefined || last === undefined || last < first || rest.length > 0) {
    return undefined;
  }
  return { first, last };
}

/**
 * Splits a command line into words like a shell, interpreting only quotes and backslashes. Returns
 * `undefined` for an unclosed quote.
 */
export function splitShellWords(line: string): readonly string[] | undefined {
  const words: string[] = [];
  let word: string | undefined;
  let quote = "";
  for (let index = 0; index < line.length; index += 1) {
    const character = line.charAt(index);
    const next = line.charAt(index + 1);
    if (quote === "" && /\s/.test(character)) {
      if (word !== undefined) words.push(word);
      word = undefined;
    } else if (quote === "" && (character === "'" || character === '"')) {
      quote = character;
      word ??= "";
    } else if (character === quote && quote !== "") {
      quote = "";
    } else if (character === "\\" && isEscape({ quote, next })) {
      index += 1;
      // A backslash at the end of a line joins it with the next one.
      word = (word ?? "") + (next === "\n" ? "" : next);
    } else {
      word = (word ?? "") + character;
    }
  }
  if (quote !== "") return undefined;
  return word === undefined ? words : [...words, word];
}

function isEscape(at: { readonly quote: string; readonly next: string }): boolean {
  if (at.quote === "'" || at.next === "") return false;
  return at.quote === "" || '"\\$`\n'.includes(at.next);
}
