// Parses the flags of other tools and translates them to Skein's.

import type { Command } from "commander";
import type { Habit } from "../hints/habit.ts";
import { optionOf, pathOf } from "../session/command-tree.ts";
import {
  type Captured,
  type FlagPattern,
  filled,
  flagPatternOf,
  isSpeltOut,
  matchWord,
} from "./pattern.ts";
import { flagHabits } from "./table/flags.ts";

export type Flag = { readonly name: string; readonly value?: string | undefined };

/** The translation of one flag for a Skein command. */
export type OurFlag = {
  readonly kind: Habit["kind"] | "own" | "unknown";
  readonly name: string;
  readonly words: readonly string[];
  readonly note?: string;
};

/** Returns undefined for an unknown flag. */
type TakesValue = (name: string) => boolean | undefined;

function habitsOn(command: Command): readonly Habit[] {
  const path = pathOf(command).join(" ");
  return flagHabits.flatMap(({ commands, habits }) =>
    (commands?.includes(path) ?? true) ? habits : [],
  );
}

/** Separates flags from operands. Everything after `--` or `flagsUntil` operands is an operand. */
export function readWords(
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
): { readonly operands: readonly string[]; readonly flags: readonly Flag[] } {
  const foreign = habitsOn(command).map(({ typed }) => flagPatternOf(typed));
  const takesValue: TakesValue = (name) => {
    const among = (patterns: readonly FlagPattern[]) => {
      const found = patterns.find(({ names }) => names.includes(name));
      return found && found.value !== undefined;
    };
    return among(expected) ?? optionOf(command, name)?.required ?? among(foreign);
  };
  const left = [...words];
  const operands: string[] = [];
  const flags: Flag[] = [];
  while (operands.length !== flagsUntil) {
    const word = left.shift();
    if (word === undefined || word === "--") break;
    if (/^-./.test(word)) flags.push(...flagsIn(word, takesValue, () => left.shift()));
    else operands.push(word);
  }
  return { operands: [...operands, ...left], flags };
}

/** Parses `--tail=5`, `--tail 5`, `-it`, `-owide` and Nomad's `-json`. */
function flagsIn(
  word: string,
  takesValue: TakesValue,
  next: () => string | undefined,
): readonly Flag[] {
  const [written = "", value] = word.split(/=(.*)/s);
  const name = takesValue(`-${written}`) === undefined ? written : `-${written}`;
  if (name.startsWith("--") || name.length === 2) {
    return [{ name, value: value ?? (takesValue(name) ? next() : undefined) }];
  }
  const [first, rest] = [word.slice(0, 2), word.slice(2)];
  if (takesValue(first) === undefined) return [{ name, value }];
  if (takesValue(first)) return [{ name: first, value: rest }];
  return [{ name: first }, ...flagsIn(`-${rest}`, takesValue, next)];
}

export function matchFlag(pattern: FlagPattern, { name, value }: Flag): Captured | undefined {
  if (!pattern.names.includes(name)) return undefined;
  if (pattern.value === undefined) return (value ?? "true") === "true" ? {} : undefined;
  return value === undefined ? undefined : matchWord(pattern.value, value);
}

export function ourFlag(command: Command, flag: Flag): OurFlag {
  const { name } = flag;
  const own = ownWords(command, flag);
  for (const habit of habitsOn(command)) {
    const pattern = flagPatternOf(habit.typed);
    if (own !== undefined && !isSpeltOut(pattern.value ?? "")) continue;
    // An unsupported flag is unsupported with any value.
    const captured =
      habit.kind === "none" && pattern.names.includes(name) ? {} : matchFlag(pattern, flag);
    if (captured) return { ...habit, name, words: filled(habit.ours?.split(" ") ?? [], captured) };
  }
  return { kind: own === undefined ? "unknown" : "own", name, words: own ?? [] };
}

function ownWords(command: Command, { name, value }: Flag): readonly string[] | undefined {
  if (name === "--help" || name === "-h") return ["--help"];
  const option = optionOf(command, name);
  if (option === undefined) return undefined;
  if (option.required) return value === undefined ? undefined : [name, value];
  // Go-style booleans, as in `--detach=false`.
  if (value === "false") return [];
  return (value ?? "true") === "true" ? [name] : undefined;
}
