// Parses the flags of other tools and translates them to Skein's.

import type { Command } from "commander";
import type { CompatAlias } from "../hints/alias.ts";
import { commandPath, findOption } from "../session/command-tree.ts";
import {
  type Captured,
  expandReplacement,
  type FlagPattern,
  isLiteralWord,
  matchWord,
  parseFlagPattern,
} from "./pattern.ts";
import { flagAliases } from "./table/flags.ts";

export type ParsedFlag = { readonly name: string; readonly value?: string | undefined };

/** The translation of one flag for a Skein command. */
export type TranslatedFlag = {
  readonly kind: CompatAlias["kind"] | "own" | "unknown";
  readonly name: string;
  readonly words: readonly string[];
  readonly note?: string;
};

/** Returns undefined for an unknown flag. */
type TakesValue = (name: string) => boolean | undefined;

function findFlagAliases(command: Command): readonly CompatAlias[] {
  const path = commandPath(command).join(" ");
  return flagAliases.flatMap(({ commands, aliases }) =>
    (commands?.includes(path) ?? true) ? aliases : [],
  );
}

/** Separates flags from operands. Everything after `--` or `flagsUntil` operands is an operand. */
export function splitFlags(
  words: readonly string[],
  {
    command,
    expected = [],
    flagsUntil,
  }: {
    readonly command: Command;
    readonly expected?: readonly FlagPattern[];
    readonly flagsUntil: number | undefined;
  },
): { readonly operands: readonly string[]; readonly flags: readonly ParsedFlag[] } {
  const foreign = findFlagAliases(command).map(({ pattern }) => parseFlagPattern(pattern));
  const takesValue: TakesValue = (name) => {
    const among = (patterns: readonly FlagPattern[]) => {
      const found = patterns.find(({ names }) => names.includes(name));
      return found && found.value !== undefined;
    };
    return among(expected) ?? findOption(command, name)?.required ?? among(foreign);
  };
  const remaining = [...words];
  const operands: string[] = [];
  const flags: ParsedFlag[] = [];
  while (operands.length !== flagsUntil) {
    const word = remaining.shift();
    if (word === undefined || word === "--") break;
    if (/^-./.test(word)) flags.push(...parseFlagWord(word, takesValue, () => remaining.shift()));
    else operands.push(word);
  }
  return { operands: [...operands, ...remaining], flags };
}

/** Parses `--tail=5`, `--tail 5`, `-it`, `-owide` and Nomad's `-json`. */
function parseFlagWord(
  word: string,
  takesValue: TakesValue,
  next: () => string | undefined,
): readonly ParsedFlag[] {
  const [written = "", value] = word.split(/=(.*)/s);
  const name = takesValue(`-${written}`) === undefined ? written : `-${written}`;
  if (name.startsWith("--") || name.length === 2) {
    return [{ name, value: value ?? (takesValue(name) ? next() : undefined) }];
  }
  const [first, rest] = [word.slice(0, 2), word.slice(2)];
  if (takesValue(first) === undefined) return [{ name, value }];
  if (takesValue(first)) return [{ name: first, value: rest }];
  return [{ name: first }, ...parseFlagWord(`-${rest}`, takesValue, next)];
}

export function matchFlag(pattern: FlagPattern, { name, value }: ParsedFlag): Captured | undefined {
  if (!pattern.names.includes(name)) return undefined;
  if (pattern.value === undefined) return (value ?? "true") === "true" ? {} : undefined;
  return value === undefined ? undefined : matchWord(pattern.value, value);
}

export function translateFlag(command: Command, flag: ParsedFlag): TranslatedFlag {
  const { name } = flag;
  const native = toNativeWords(command, flag);
  for (const alias of findFlagAliases(command)) {
    const pattern = parseFlagPattern(alias.pattern);
    if (native !== undefined && !isLiteralWord(pattern.value ?? "")) continue;
    // An unsupported flag is unsupported with any value.
    const captured =
      alias.kind === "none" && pattern.names.includes(name) ? {} : matchFlag(pattern, flag);
    if (captured)
      return {
        ...alias,
        name,
        words: expandReplacement(alias.replacement?.split(" ") ?? [], captured),
      };
  }
  return { kind: native === undefined ? "unknown" : "own", name, words: native ?? [] };
}

function toNativeWords(
  command: Command,
  { name, value }: ParsedFlag,
): readonly string[] | undefined {
  if (name === "--help" || name === "-h") return ["--help"];
  const option = findOption(command, name);
  if (option === undefined) return undefined;
  if (option.required) return value === undefined ? undefined : [name, value];
  // Go-style booleans, as in `--detach=false`.
  if (value === "false") return [];
  return (value ?? "true") === "true" ? [name] : undefined;
}
