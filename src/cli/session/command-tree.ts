// Looks up commands and options in commander's command tree.

import type { Command, Option } from "commander";

export function subcommandOf(command: Command, word: string | undefined): Command | undefined {
  return command.commands.find((each) => [each.name(), ...each.aliases()].includes(word ?? ""));
}

/** Returns the deepest command that the leading words name, or else `command` itself. */
export function commandAt(command: Command, [word, ...rest]: readonly string[]): Command {
  const below = subcommandOf(command, word);
  return below === undefined ? command : commandAt(below, rest);
}

/** Returns a path such as `["node", "ls"]`. Empty for the root. */
export function pathOf(command: Command): readonly string[] {
  return command.parent === null ? [] : [...pathOf(command.parent), command.name()];
}

export function optionOf(command: Command, flag: string): Option | undefined {
  return command.options.find(({ short, long }) => flag === short || flag === long);
}

/** Splits a command line before the first native command name. */
export function splitAtCommand(program: Command, argv: readonly string[]) {
  const start = argv.findIndex(
    (word, at) =>
      subcommandOf(program, word) !== undefined && !optionOf(program, argv[at - 1] ?? "")?.required,
  );
  const end = start < 0 ? argv.length : start;
  return { before: argv.slice(0, end), words: argv.slice(end) };
}
