// Parses and runs a command line, falling back to the compatibility aliases of other tools.

import { type Command, CommanderError } from "commander";
import { codeOf } from "../lib/index.ts";
import { parentOptions } from "./command-action.ts";
import { type GlobalOptions, parseOutputFormat } from "./project/process-session.ts";
import { findSubcommand, resolveCommand, splitAtCommand } from "./session/command-tree.ts";
import { exitCode } from "./session/exit-code.ts";

/** Nomad arguments that would be misparsed as `-n amespace`, `-p urge` or an image name. */
const nomadArgumentPattern = /^-(?:namespace|purge)\b|\.(?:nomad|hcl)$/;

/**
 * Runs a command line. Compatibility aliases are consulted only if it is not a native command, so
 * they neither change nor slow down native commands. They need all commands, so a program that
 * lacks some passes `declareOtherCommands`.
 *
 * @throws CommanderError with the message to print if nothing was run
 */
export async function parseAndRun(
  program: Command,
  rawArgv: readonly string[],
  declareOtherCommands?: () => void,
): Promise<void> {
  const argv = disambiguateCompose(program, rawArgv);
  let hasStarted = false;
  program.hook("preAction", (_program, command) => {
    // Reject formats such as `-o yaml` before the action starts, so that an alias can match.
    parseOutputFormat({ ...parentOptions(command), ...command.opts<GlobalOptions>() });
    hasStarted = true;
  });
  const withProjectFirst = async () =>
    (await import("./compat/hoist-project-flags.ts")).hoistProjectFlags(program, argv);
  if (mayBeNative(program, argv)) {
    try {
      await program.parseAsync(argv, { from: "user" });
      return;
    } catch (error) {
      if (isHelpOrVersionExit(error)) throw error;
      // A file name may have been parsed as a service or job name.
      const isMisparsed =
        codeOf(error) === "not_found" && (isJobFile(argv) || (await withProjectFirst()));
      if (hasStarted && !isMisparsed) throw error;
    }
  }
  declareOtherCommands?.();
  const reordered = await withProjectFirst();
  if (reordered !== undefined) return await parseAndRun(program, reordered);
  const { translateCommandLine } = await import("./compat/translate.ts");
  const translation = translateCommandLine(program, argv);
  if (translation?.kind === "hint") {
    const { suggestion } = translation;
    const refined =
      suggestion &&
      (await (await import("./compat/refine-suggestion.ts")).refineSuggestion(program, suggestion));
    throw new CommanderError(
      exitCode.usage,
      "skein.alias",
      `skein: ${refined ?? translation.text}`,
    );
  }
  const workloadKind = translation?.workloadKind;
  // In a hook, because parsing resets the options.
  if (workloadKind !== undefined)
    program.hook("preAction", () => void program.setOptionValue("workloadKind", workloadKind));
  // If no alias matches, parsing again reproduces the original error.
  const line = translation?.argv ?? argv;
  await program.parseAsync(line, { from: "user" }).catch((error: unknown) => {
    const command = resolveCommand(program, line);
    throw withUsage(withChoices(error, command), command);
  });
}

/** Appends the group's subcommands to an "unknown command" error that has no suggestion. */
function withChoices(error: unknown, group: Command): unknown {
  const isUnknown = error instanceof CommanderError && error.code === "commander.unknownCommand";
  if (!isUnknown || group.parent === null || error.message.includes("Did you mean")) return error;
  const names = group.commands.map((each) => each.name()).join(", ");
  const message = `${error.message}\n(${group.name()} has ${names})`;
  return new CommanderError(error.exitCode, error.code, message);
}

/** Appends the command's usage to a "missing argument" error. */
function withUsage(error: unknown, command: Command): unknown {
  if (!(error instanceof CommanderError) || error.code !== "commander.missingArgument")
    return error;
  const message = `${error.message}\n(${command.name()} takes ${command.usage()})`;
  return new CommanderError(error.exitCode, error.code, message);
}

/** Whether commander exited after printing help or the version. */
export function isHelpOrVersionExit(error: unknown): boolean {
  return (
    error instanceof CommanderError && (error.exitCode === 0 || error.code === "commander.help")
  );
}

/** Matches Nomad's `job run FILE`. An existing job with that name takes precedence. */
function isJobFile(argv: readonly string[]): boolean {
  return /^job run .*\.ya?ml$/.test(argv.join(" "));
}

function mayBeNative(program: Command, argv: readonly string[]): boolean {
  const [first = "help"] = argv;
  const isKnown = first.startsWith("-") || findSubcommand(program, first) !== undefined;
  return isKnown && !argv.some((word) => nomadArgumentPattern.test(word));
}

const fileFlag = /^(?:-f$|--file\b)/;
const projectFlag = /^(?:-p$|--project-name\b)/;
const dockerPrefix = /^(?:docker|compose|docker-compose)$/;

/**
 * Rewrites `run` and `logs -n`, which mean something else in Compose, if the rest of the command
 * line shows that Compose's meaning is intended.
 */
function disambiguateCompose(program: Command, argv: readonly string[]): readonly string[] {
  const { before, words } = splitAtCommand(program, argv);
  const has = (pattern: RegExp, among: readonly string[] = before) =>
    among.some((word) => pattern.test(word));
  // With -f, the argument is a service of that file and not an image.
  if (words[0] === "run" && has(fileFlag) && !has(dockerPrefix)) return ["compose", ...argv];
  const namesProject = has(dockerPrefix) || has(fileFlag) || has(projectFlag, argv);
  if (words[0] !== "logs" || !namesProject) return argv;
  const isTail = (word: string, at: number) => word === "-n" && /^\d+$/.test(words[at + 1] ?? "");
  return [...before, ...words.map((word, at) => (isTail(word, at) ? "--tail" : word))];
}
