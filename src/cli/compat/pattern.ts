// Parses, matches and expands the command patterns of the compatibility alias tables.

import { shellQuoteIfNeeded } from "../../lib/index.ts";

/** The words that each placeholder matched. */
export type Captured = Readonly<Record<string, readonly string[]>>;

export type FlagPattern = { readonly names: readonly string[]; readonly value: string | undefined };

export type AliasPattern = {
  readonly words: readonly string[];
  readonly flags: readonly FlagPattern[];
};

/** Matches placeholders, but not the letter of a flag such as `-T`. */
const placeholders = /(?<![-A-Z])[A-Z]+/g;

/** Parses the pattern side of an alias. */
export function parseAliasPattern(typed: string): AliasPattern {
  const all = typed.split(" ");
  return {
    words: all.filter((word) => !word.startsWith("-")),
    flags: all.filter((word) => word.startsWith("-")).map(parseFlagPattern),
  };
}

export function parseFlagPattern(word: string): FlagPattern {
  const [spellings = "", value] = word.split(/=(.*)/);
  return { names: spellings.split("|"), value };
}

/** Whether a pattern word is a literal rather than a placeholder. */
export function isLiteralWord(word: string): boolean {
  return /^\[?[a-z]|^[A-Z][a-z]/.test(word);
}

/** Extracts `NAME` from `NAME`, `[NAME]` or `NAME...`. */
function placeholderName(word: string): string | undefined {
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
  const skipOptional = () => (pattern.startsWith("[") ? matchWords(patterns, words) : undefined);
  if (word === undefined) return skipOptional();
  if (pattern.includes("...")) return { [placeholderName(pattern) ?? pattern]: words };
  const first = matchWord(pattern, word);
  if (first === undefined) return skipOptional();
  const rest = matchWords(patterns, others);
  return rest && { ...first, ...rest };
}

/** Substitutes the captured words into a replacement template. */
export function expandReplacement(
  template: readonly string[],
  captured: Captured,
): readonly string[] {
  return template.flatMap((word) => {
    const name = placeholderName(word);
    if (name !== undefined) return captured[name] ?? [];
    return word === "" ? [] : word.replace(placeholders, (each) => captured[each]?.[0] ?? each);
  });
}

/** Expands a template with shell quoting. Only its own `<` and `>` stay unquoted. */
export function expandForShell(template: readonly string[], captured: Captured): readonly string[] {
  return template.flatMap((word) =>
    /^[<>]$/.test(word) ? word : expandReplacement([word], captured).map(shellQuoteIfNeeded),
  );
}
