// Parses, matches and expands the command patterns of the compatibility alias tables.

import { quoted } from "../../lib/index.ts";

/** The words that each placeholder matched. */
export type Captured = Readonly<Record<string, readonly string[]>>;

export type FlagPattern = { readonly names: readonly string[]; readonly value: string | undefined };

export type Pattern = { readonly words: readonly string[]; readonly flags: readonly FlagPattern[] };

/** Matches placeholders, but not the letter of a flag such as `-T`. */
const names = /(?<![-A-Z])[A-Z]+/g;

/** Parses the pattern side of an alias. */
export function patternOf(typed: string): Pattern {
  const all = typed.split(" ");
  return {
    words: all.filter((word) => !word.startsWith("-")),
    flags: all.filter((word) => word.startsWith("-")).map(flagPatternOf),
  };
}

export function flagPatternOf(word: string): FlagPattern {
  const [spellings = "", value] = word.split(/=(.*)/);
  return { names: spellings.split("|"), value };
}

/** Whether a pattern word is a literal rather than a placeholder. */
export function isSpeltOut(word: string): boolean {
  return /^\[?[a-z]|^[A-Z][a-z]/.test(word);
}

/** Extracts `NAME` from `NAME`, `[NAME]` or `NAME...`. */
function wholeName(word: string): string | undefined {
  return /^\[?([A-Z]+)(?:\.\.\.)?\]?$/.exec(word)?.[1];
}

export function matchWord(pattern: string, word: string): Captured | undefined {
  const source = pattern
    .replace(/^\[|\]$/g, "")
    .replaceAll(".", "\\.")
    .replace(/\b[A-Z]+\b/g, "(?<$&>.*)");
  const match = new RegExp(`^(?:${source})$`, "s").exec(word);
  if (match === null) return undefined;
  return Object.fromEntries(
    Object.entries(match.groups ?? {}).map(([name, text]) => [name, [text]]),
  );
}

export function matchWords(
  [pattern, ...patterns]: readonly string[],
  words: readonly string[],
): Captured | undefined {
  const [word, ...others] = words;
  if (pattern === undefined) return word === undefined ? {} : undefined;
  const without = () => (pattern.startsWith("[") ? matchWords(patterns, words) : undefined);
  if (word === undefined) return without();
  if (pattern.includes("...")) return { [wholeName(pattern) ?? pattern]: words };
  const first = matchWord(pattern, word);
  if (first === undefined) return without();
  const rest = matchWords(patterns, others);
  return rest && { ...first, ...rest };
}

/** Substitutes the captured words into a replacement template. */
export function filled(template: readonly string[], captured: Captured): readonly string[] {
  return template.flatMap((word) => {
    const name = wholeName(word);
    if (name !== undefined) return captured[name] ?? [];
    return word === "" ? [] : word.replace(names, (each) => captured[each]?.[0] ?? each);
  });
}

/** Expands a template with shell quoting. Only its own `<` and `>` stay unquoted. */
export function filledForShell(template: readonly string[], captured: Captured): readonly string[] {
  return template.flatMap((word) =>
    /^[<>]$/.test(word) ? word : filled([word], captured).map(quoted),
  );
}
