import type { Argument, Command, Option } from "commander";
import { optionOf, subcommandOf } from "../session/command-tree.ts";

/** The position of the word being completed on a command line. */
export type Place = {
  readonly command: Command;
  /** The argument or option that the word belongs to. */
  readonly slot: Argument | Option | undefined;
  readonly operands: readonly string[];
  /** The values of the options so far, by their long names. */
  readonly given: ReadonlyMap<string | undefined, readonly string[]>;
};

export function placeAfter(program: Command, words: readonly string[]): Place {
  let command = program;
  let open: Option | undefined;
  const operands: string[] = [];
  const given = new Map<string | undefined, readonly string[]>();
  for (const word of words.flatMap((each) => /^(--[^=]+)=(.*)/.exec(each)?.slice(1) ?? each)) {
    const below = operands.length === 0 ? subcommandOf(command, word) : undefined;
    if (open?.required) {
      given.set(open.long, [...(given.get(open.long) ?? []), word]);
      open = undefined;
    } else if (word.startsWith("-")) open = optionOf(command, word);
    else if (below !== undefined) command = below;
    else if (command !== program || !["help", "compose"].includes(word)) operands.push(word);
  }
  const all = command.registeredArguments;
  const argument = all[operands.length] ?? all.find(({ variadic }) => variadic);
  return { command, slot: open?.required ? open : argument, operands, given };
}
