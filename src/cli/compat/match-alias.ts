import type { Command } from "commander";
import { type CompatAlias, same } from "../hints/alias.ts";
import { commandPath, resolveCommand } from "../session/command-tree.ts";
import { kindPrefixPattern } from "../session/kind-prefix.ts";
import {
  type Captured,
  isLiteralWord,
  matchWord,
  matchWords,
  parseAliasPattern,
} from "./pattern.ts";
import { matchFlag, splitFlags, type TranslatedFlag, translateFlag } from "./translate-flags.ts";

/** The result of matching a command line against a compatibility alias. */
export type AliasMatch = {
  readonly alias: CompatAlias;
  /** The Skein command, or the root program if there is no equivalent. */
  readonly command: Command;
  readonly captured: Captured;
  /** The kind that was typed for the services that the alias changes. */
  readonly workloadKind: string | undefined;
  /** The given flags that the alias pattern did not consume. */
  readonly flags: readonly TranslatedFlag[];
  /** Specificity: the number of required literal words and flags in the pattern. */
  readonly weight: number;
};

export function matchAlias(
  program: Command,
  alias: CompatAlias,
  words: readonly string[],
): AliasMatch | undefined {
  const pattern = parseAliasPattern(alias.pattern);
  if (!alias.pattern.includes(words[0] ?? "")) return undefined;
  const command = resolveCommand(program, alias.replacement?.split(" ") ?? []);
  const tail = pattern.words.findIndex((word) => word.includes("COMMAND..."));
  const read = splitFlags(words, {
    command,
    expected: pattern.flags,
    flagsUntil: tail < 0 ? undefined : tail,
  });
  const literals = pattern.words.filter(isLiteralWord);
  // Split only if the alias names a kind. Otherwise `jobs/mail` is a service in namespace `jobs`.
  const namesKind = /\b(?:sts|svc|po|jobs\|job SERVICE)\b/.test(alias.pattern);
  const operands = namesKind ? splitKindPrefix(read.operands) : read.operands;
  let captured = matchWords(pattern.words, operands);
  if (captured === undefined) return undefined;
  let flags = read.flags;
  for (const expected of pattern.flags) {
    const mayRepeat = alias.replacement?.includes(`${expected.value}...`);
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
    alias,
    command,
    captured,
    workloadKind: findChangedKind(alias, operands),
    flags: flags.map((flag) => translateFlag(command, flag)),
    weight: literals.filter((word) => !word.startsWith("[")).length + pattern.flags.length,
  };
}

/** Commands that only read accept any kind. */
function findChangedKind(
  { pattern }: CompatAlias,
  operands: readonly string[],
): string | undefined {
  if (/^(?:get|describe|rollout (?:history|status))\b/.test(pattern)) return undefined;
  const kinds = pattern.split(" ").find((word) => word.includes("|sts|"));
  return kinds
    ? operands.find((word) => matchWord(kinds, word))
    : /--from=(\w+)\//.exec(pattern)?.[1];
}

/** Splits `deploy/web` into `deploy web`. */
function splitKindPrefix(operands: readonly string[]): readonly string[] {
  const at = operands.findIndex((word) => kindPrefixPattern.test(word));
  return operands.flatMap(
    (word, index) => (index === at && kindPrefixPattern.exec(word)?.slice(1)) || word,
  );
}

/** Wraps a native command as an alias of itself, so that it accepts the flags of other tools. */
export function createIdentityAlias(command: Command): CompatAlias {
  const operands = command.registeredArguments.map((argument, index) => {
    const name = argument.name() === "COMMAND" ? "COMMAND" : "X".repeat(index + 1);
    const word = argument.variadic ? `${name}...` : name;
    return argument.required ? word : `[${word}]`;
  });
  const path = commandPath(command);
  const spellings = path.with(-1, [command.name(), ...command.aliases()].join("|"));
  return same([...spellings, ...operands].join(" "), [...path, ...operands].join(" "));
}
