import type { Argument, Command, Option } from "commander";
import { findOption, findSubcommand } from "../session/command-tree.ts";

/** The position of the word being completed on a command line. */
export type CompletionPosition = {
  readonly command: Command;
  /** The argument or option that the word belongs to. */
  readonly slot: Argument | Option | undefined;
  readonly operands: readonly string[];
  /** The values of the options so far, by their long names. */
  readonly given: ReadonlyMap<string | undefined, readonly string[]>;
};

export function findCompletionPosition(
  program: Command,
  words: readonly string[],
): CompletionPosition {
  let command = program;
  let pendingOption: Option | undefined;
  const operands: string[] = [];
  const given = new Map<string | undefined, readonly string[]>();
  for (const word of words.flatMap((each) => /^(--[^=]+)=(.*)/.exec(each)?.slice(1) ?? each)) {
    const subcommand = operands.length === 0 ? findSubcommand(command, word) : undefined;
    if (pendingOption?.required) {
      given.set(pendingOption.long, [...(given.get(pendingOption.long) ?? []), word]);
      pendingOption = undefined;
    } else if (word.startsWith("-")) pendingOption = findOption(command, word);
    else if (subcommand !== undefined) command = subcommand;
    else if (command !== program || !["help", "compose"].includes(word)) operands.push(word);
  }
  const all = command.registeredArguments;
  const argument = all[operands.length] ?? all.find(({ variadic }) => variadic);
  return { command, slot: pendingOption?.required ? pendingOption : argument, operands, given };
}
