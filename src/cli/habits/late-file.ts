import { type Command, CommanderError } from "commander";
import { commandAt, pathOf } from "../command-tree.ts";
import { exitCode } from "../exit-code.ts";
import { quoted } from "../typed-here.ts";
import { offerText } from "./translate.ts";

/**
 * `up` takes `-f FILE` behind its name, and so people try it there with commands that do not.
 * @throws CommanderError with the line in the right order, where that is what is wrong with it
 */
export function refuseLateFile(program: Command, argv: readonly string[]): void {
  const command = commandAt(program, argv);
  const { commands, options, registeredArguments: wanted } = command;
  if (commands.length > 0 || options.some(({ long }) => long === "--file")) return;
  if (wanted.some((each) => /COMMAND|FILE/.test(each.name()))) return;
  const isFlag = (at: number) =>
    /^(?:-f|--file)$/.test(argv[at] ?? "") && /\.ya?ml$/.test(argv[at + 1] ?? "");
  const files = argv.filter((_, at) => isFlag(at) || isFlag(at - 1));
  const rest = argv.filter((_, at) => !isFlag(at) && !isFlag(at - 1));
  const needed = pathOf(command).length + wanted.filter(({ required }) => required).length;
  if (files.length === 0 || rest.length < needed) return;
  const line = ["skein", ...files, ...rest].map(quoted).join(" ");
  const text = offerText(["A Compose file is named before this command."], [line]);
  throw new CommanderError(exitCode.usage, "skein.habit", `skein: ${text}`);
}
