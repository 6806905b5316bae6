import type { Command } from "commander";
import { commandAt, pathOf, splitAtCommand } from "../command-tree.ts";

/** What may stand before one of our commands, and leave it its meaning. */
const leading = /^(?:(?:docker[ -])?compose |-\S+ (?:[^-]\S* )?)*$/;

/**
 * `up` takes `-f FILE` behind its name, and so people type it there with commands that take it only
 * before. This is the line in that order; undefined where no Compose file stands late.
 */
export function withFileFirst(
  program: Command,
  argv: readonly string[],
): readonly string[] | undefined {
  const { before, words } = splitAtCommand(program, argv);
  if (!leading.test(before.map((word) => `${word} `).join(""))) return undefined;
  const command = commandAt(program, words);
  const { commands, options } = command;
  if (commands.length > 0 || options.some(({ long }) => long === "--file")) return undefined;
  const end = endOfOwnFlags(command, words);
  const isFlag = (at: number) =>
    at < end && /^(?:-f|--file)$/.test(words[at] ?? "") && /\.ya?ml$/.test(words[at + 1] ?? "");
  const files = words.filter((_, at) => isFlag(at) || isFlag(at - 1));
  const rest = words.filter((_, at) => !isFlag(at) && !isFlag(at - 1));
  return files.length === 0 ? undefined : [...before, ...files, ...rest];
}

/** From where on a `-f` may be meant for something else: a container's command, or another file. */
function endOfOwnFlags(command: Command, words: readonly string[]): number {
  const wanted = command.registeredArguments.map((argument) => argument.name());
  if (!wanted.some((name) => /COMMAND|FILE/.test(name))) return words.length;
  return wanted.at(-1) === "COMMAND" ? pathOf(command).length + 1 : 0;
}
