import type { Command, Option } from "commander";

export function subcommandOf(command: Command, word: string | undefined): Command | undefined {
  return command.commands.find((each) => [each.name(), ...each.aliases()].includes(word ?? ""));
}

/** The command that the first words name; the program where they name none. */
export function commandAt(command: Command, [word, ...rest]: readonly string[]): Command {
  const below = subcommandOf(command, word);
  return below === undefined ? command : commandAt(below, rest);
}

/** `node`, `ls`; nothing for the program. */
export function pathOf(command: Command): readonly string[] {
  return command.parent === null ? [] : [...pathOf(command.parent), command.name()];
}

export function optionOf(command: Command, flag: string): Option | undefined {
  return command.options.find(({ short, long }) => flag === short || flag === long);
}
