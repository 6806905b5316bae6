import type { Command } from "commander";
import { commandAt, optionOf, pathOf, splitAtCommand } from "../session/command-tree.ts";

/** What may stand before one of our commands, and leave it its meaning. */
const leading = /^(?:(?:docker[ -])?compose |-\S+ (?:[^-]\S* )?)*$/;

/**
 * `up` takes `-f FILE` behind its name, and `ps` takes `--here`. So people type them there with commands
 * that take them only before. This is the line in that order; undefined where neither stands late.
 */
export function withProjectFirst(
  program: Command,
  argv: readonly string[],
): readonly string[] | undefined {
  const { before, words } = splitAtCommand(program, argv);
  if (!leading.test(before.map((word) => `${word} `).join(""))) return undefined;
  const command = commandAt(program, words);
  if (command.commands.length > 0) return undefined;
  const lacks = (flag: string) => optionOf(command, flag) === undefined;
  const end = endOfOwnFlags(command, words);
  const isLate = (at: number, flag: RegExp) => at < end && flag.test(words[at] ?? "");
  const isFile = (at: number) =>
    lacks("--file") && isLate(at, /^(?:-f|--file)$/) && /\.ya?ml$/.test(words[at + 1] ?? "");
  const isHere = (at: number) => lacks("--here") && isLate(at, /^--here$/);
  const isMoved = (at: number) => isFile(at) || isFile(at - 1) || isHere(at);
  const moved = words.filter((_, at) => isMoved(at));
  const rest = words.filter((_, at) => !isMoved(at));
  return moved.length === 0 ? undefined : [...before, ...moved, ...rest];
}

/** From where on a `-f` may be meant for something else: a container's command, or another file. */
function endOfOwnFlags(command: Command, words: readonly string[]): number {
  const wanted = command.registeredArguments.map((argument) => argument.name());
  if (!wanted.some((name) => /COMMAND|FILE/.test(name))) return words.length;
  return wanted.at(-1) === "COMMAND" ? pathOf(command).length + 1 : 0;
}
