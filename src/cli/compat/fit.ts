import type { Command } from "commander";
import { type Habit, same } from "../hints/habit.ts";
import { commandAt, pathOf } from "../session/command-tree.ts";
import { withKind } from "../session/kinds.ts";
import { matchFlag, type OurFlag, ourFlag, readWords } from "./given-flags.ts";
import { type Captured, isSpeltOut, matchWords, patternOf } from "./pattern.ts";

/** The result of matching a command line against a compatibility alias. */
export type Fit = {
  readonly habit: Habit;
  /** The Skein command, or the root program if there is no equivalent. */
  readonly command: Command;
  readonly captured: Captured;
  /** The given flags that the alias pattern did not consume. */
  readonly flags: readonly OurFlag[];
  /** Specificity: the number of required literal words and flags in the pattern. */
  readonly weight: number;
};

export function fitOf(program: Command, habit: Habit, words: readonly string[]): Fit | undefined {
  const pattern = patternOf(habit.typed);
  if (!habit.typed.includes(words[0] ?? "")) return undefined;
  const command = commandAt(program, habit.ours?.split(" ") ?? []);
  const tail = pattern.words.findIndex((word) => word.includes("COMMAND..."));
  const read = readWords(words, {
    command,
    expected: pattern.flags,
    flagsUntil: tail < 0 ? undefined : tail,
  });
  const spelt = pattern.words.filter(isSpeltOut);
  // Split only if the alias names a kind. Otherwise `jobs/mail` is a service in namespace `jobs`.
  const namesKind = /\b(?:sts|svc|po|jobs\|job SERVICE)\b/.test(habit.typed);
  let captured = matchWords(pattern.words, namesKind ? kindApart(read.operands) : read.operands);
  if (captured === undefined) return undefined;
  let flags = read.flags;
  for (const expected of pattern.flags) {
    const mayRepeat = habit.ours?.includes(`${expected.value}...`);
    const given = flags
      .filter((flag) => matchFlag(expected, flag))
      .slice(0, mayRepeat ? undefined : 1);
    if (given.length === 0) return undefined;
    for (const [name, texts] of given.flatMap((flag) =>
      Object.entries(matchFlag(expected, flag) ?? {}),
    )) {
      captured = { ...captured, [name]: [...(captured[name] ?? []), ...texts] };
    }
    flags = flags.filter((flag) => !given.includes(flag));
  }
  return {
    habit,
    command,
    captured,
    flags: flags.map((flag) => ourFlag(command, flag)),
    weight: spelt.filter((word) => !word.startsWith("[")).length + pattern.flags.length,
  };
}

/** Splits `deploy/web` into `deploy web`. */
function kindApart(operands: readonly string[]): readonly string[] {
  const at = operands.findIndex((word) => withKind.test(word));
  return operands.flatMap((word, index) => (index === at && withKind.exec(word)?.slice(1)) || word);
}

/** Wraps a native command as an alias of itself, so that it accepts the flags of other tools. */
export function ownHabit(command: Command): Habit {
  const operands = command.registeredArguments.map((argument, index) => {
    const name = argument.name() === "COMMAND" ? "COMMAND" : "X".repeat(index + 1);
    const word = argument.variadic ? `${name}...` : name;
    return argument.required ? word : `[${word}]`;
  });
  const path = pathOf(command);
  const spellings = path.with(-1, [command.name(), ...command.aliases()].join("|"));
  return same([...spellings, ...operands].join(" "), [...path, ...operands].join(" "));
}
