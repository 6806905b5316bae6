import { quoted } from "../../lib/index.ts";

/** What the names of a pattern stood for. */
export type Captured = Readonly<Record<string, readonly string[]>>;

export type FlagPattern = { readonly names: readonly string[]; readonly value: string | undefined };

export type Pattern = { readonly words: readonly string[]; readonly flags: readonly FlagPattern[] };

/** Not the letter of a flag, as in `-T`. */
const names = /(?<![-A-Z])[A-Z]+/g;

/** Reads the notation of a habit's left side. */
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

/** Whether it says more than "any text". */
export function isSpeltOut(word: string): boolean {
  return /^\[?[a-z]|^[A-Z][a-z]/.test(word);
}

/** Of `NAME`, `[NAME]` and `NAME...`. */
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

/** The words of a right side. */
export function filled(template: readonly string[], captured: Captured): readonly string[] {
  return template.flatMap((word) => {
    const name = wholeName(word);
    if (name !== undefined) return captured[name] ?? [];
    return word === "" ? [] : word.replace(names, (each) => captured[each]?.[0] ?? each);
  });
}

/** The same for a shell, to which only the template's own `<` and `>` mean something. */
export function filledForShell(template: readonly string[], captured: Captured): readonly string[] {
  return template.flatMap((word) =>
    /^[<>]$/.test(word) ? word : filled([word], captured).map(quoted),
  );
}
