// Looks up commands and options in commander's command tree.

import type { Command, Option } from "commander";

export function findSubcommand(command: Command, word: string | undefined): Command | undefined {
  return command.commands.find((each) => [each.name(), ...each.aliases()].includes(word ?? ""));
}

/** Returns the deepest command that the leading words name, or else `command` itself. */
export function resolveCommand(command: Command, [word, ...rest]: readonly string[]): Command {
  const subcommand = findSubcommand(command, word);
  return subcommand === undefined ? command : resolveCommand(subcommand, rest);
}

/** Returns a path such as `["node", "ls"]`. Empty for the root. */
export function commandPath(command: Command): readonly string[] {
  return command.parent === null ? [] : [...commandPath(command.parent), command.name()];
}

export function findOption(command: Command, flag: string): Option | undefined {
  return command.options.find(({ short, long }) => flag === short || flag === long);
}

/** Splits a command line before the first native command name. */
export function splitAtCommand(program: Command, argv: readonly string[]) {
  const start = argv.findIndex(
    (word, at) =>
      findSubcommand(program, word) !== undefined &&
      !findOption(program, argv[at - 1] ?? "")?.required,
  );
  const end = start < 0 ? argv.length : start;
  return { before: argv.slice(0, end), words: argv.slice(end) };
}
