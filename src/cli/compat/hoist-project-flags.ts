// Moves `-f FILE` and `--here` in front of commands that accept them only there.

import type { Command } from "commander";
import {
  commandPath,
  findOption,
  resolveCommand,
  splitAtCommand,
} from "../session/command-tree.ts";

/** Prefixes that do not change the meaning of a native command. */
const leading = /^(?:(?:docker[ -])?compose |-\S+ (?:[^-]\S* )?)*$/;

/**
 * Returns the reordered command line, or undefined if no flag is misplaced. Users put these flags
 * after the command because `up` and `ps` accept them there.
 */
export function hoistProjectFlags(
  program: Command,
  argv: readonly string[],
): readonly string[] | undefined {
  const { before, words } = splitAtCommand(program, argv);
  if (!leading.test(before.map((word) => `${word} `).join(""))) return undefined;
  const command = resolveCommand(program, words);
  if (command.commands.length > 0) return undefined;
  const lacks = (flag: string) => findOption(command, flag) === undefined;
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

/** Returns the index from which `-f` may belong to a container's command or mean another file. */
function endOfOwnFlags(command: Command, words: readonly string[]): number {
  const argumentNames = command.registeredArguments.map((argument) => argument.name());
  if (!argumentNames.some((name) => /COMMAND|FILE/.test(name))) return words.length;
  return argumentNames.at(-1) === "COMMAND" ? commandPath(command).length + 1 : 0;
}
