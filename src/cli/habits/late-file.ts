import { type Command, CommanderError } from "commander";
import { commandAt, pathOf, subcommandOf } from "../command-tree.ts";
import { exitCode } from "../exit-code.ts";
import { quoted } from "../typed-here.ts";
import { offerText } from "./translate.ts";

/** What may stand before one of our commands, and leave it its meaning. */
const leading = /^(?:(?:docker[ -])?compose |-\S+ (?:[^-]\S* )?)*$/;

/**
 * `up` takes `-f FILE` behind its name, and so people try it there with commands that do not.
 * @throws CommanderError with the line in the right order, where that is what is wrong with it
 */
export function refuseLateFile(program: Command, argv: readonly string[]): void {
  const start = argv.findIndex((word) => subcommandOf(program, word) !== undefined);
  const [before, words] = [argv.slice(0, start), argv.slice(start)];
  if (start < 0 || !leading.test(before.map((word) => `${word} `).join(""))) return;
  const command = commandAt(program, words);
  const { commands, options, registeredArguments: wanted } = command;
  if (commands.length > 0 || options.some(({ long }) => long === "--file")) return;
  if (wanted.some((each) => /COMMAND|FILE/.test(each.name()))) return;
  const isFlag = (at: number) =>
    /^(?:-f|--file)$/.test(words[at] ?? "") && /\.ya?ml$/.test(words[at + 1] ?? "");
  const files = words.filter((_, at) => isFlag(at) || isFlag(at - 1));
  const rest = words.filter((_, at) => !isFlag(at) && !isFlag(at - 1));
  const needed = pathOf(command).length + wanted.filter(({ required }) => required).length;
  if (files.length === 0 || rest.length < needed) return;
  const line = ["skein", ...before, ...files, ...rest].map(quoted).join(" ");
  const text = offerText(
    [
      "A Compose file is named before this command; one that was deployed under another name needs -n too.",
    ],
    [line],
  );
  throw new CommanderError(exitCode.usage, "skein.habit", `skein: ${text}`);
}
