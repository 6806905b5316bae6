import { type Command, CommanderError } from "commander";
import { codeOf } from "../lib/index.ts";
import { givenBefore } from "./client-command.ts";
import { withComposeMeaning } from "./compat/compose-meaning.ts";
import { outputOf, type Shared } from "./project/process-session.ts";
import { commandAt, subcommandOf } from "./session/command-tree.ts";
import { exitCode } from "./session/exit-code.ts";

/** Words of Nomad, which would pass for `-n amespace`, `-p urge` and the name of an image. */
const misread = /^-(?:namespace|purge)\b|\.(?:nomad|hcl)$/;

/**
 * Runs a command line. One that is not ours is looked up among the habits from other tools: so their
 * table changes the meaning of no command, and costs it no time.
 * @throws CommanderError with what is to be said, where the line is not run
 */
export async function parseAndRun(program: Command, typed: readonly string[]): Promise<void> {
  const argv = withComposeMeaning(program, typed);
  let hasBegun = false;
  program.hook("preAction", (_program, command) => {
    // `-o yaml` is a habit too.
    outputOf({ ...givenBefore(command), ...command.opts<Shared>() });
    hasBegun = true;
  });
  const withProjectFirst = async () =>
    (await import("./compat/late-project.ts")).withProjectFirst(program, argv);
  if (mayBeOurs(program, argv)) {
    try {
      await program.parseAsync(argv, { from: "user" });
      return;
    } catch (error) {
      if (hasPrinted(error)) throw error;
      // A file may have been taken for the name of a service or a job.
      const isMisread =
        codeOf(error) === "not_found" && (isJobFile(argv) || (await withProjectFirst()));
      if (hasBegun && !isMisread) throw error;
    }
  }
  const inOrder = await withProjectFirst();
  if (inOrder !== undefined) return await parseAndRun(program, inOrder);
  const { translate } = await import("./compat/translate.ts");
  const meant = translate(program, argv);
  if (meant?.kind === "hint") {
    const { offer } = meant;
    const fitted = offer && (await (await import("./compat/offer.ts")).fittedOffer(program, offer));
    throw new CommanderError(exitCode.usage, "skein.habit", `skein: ${fitted ?? meant.text}`);
  }
  // What the table does not know either fails as it did.
  const line = meant?.argv ?? argv;
  await program.parseAsync(line, { from: "user" }).catch((error: unknown) => {
    const command = commandAt(program, line);
    throw withUsage(withChoices(error, command), command);
  });
}

/** Where a group has no such command, and none that is written alike, it says which it has. */
function withChoices(error: unknown, group: Command): unknown {
  const isUnknown = error instanceof CommanderError && error.code === "commander.unknownCommand";
  if (!isUnknown || group.parent === null || error.message.includes("Did you mean")) return error;
  const names = group.commands.map((each) => each.name()).join(", ");
  const message = `${error.message}\n(${group.name()} has ${names})`;
  return new CommanderError(error.exitCode, error.code, message);
}

/** Where an argument is missing, it says which ones the command takes. */
function withUsage(error: unknown, command: Command): unknown {
  if (!(error instanceof CommanderError) || error.code !== "commander.missingArgument")
    return error;
  const message = `${error.message}\n(${command.name()} takes ${command.usage()})`;
  return new CommanderError(error.exitCode, error.code, message);
}

/** Whether commander has ended with help or the version, rather than with a complaint. */
export function hasPrinted(error: unknown): boolean {
  return (
    error instanceof CommanderError && (error.exitCode === 0 || error.code === "commander.help")
  );
}

/** Nomad's `job run FILE`. A job may have such a name too, and then goes first. */
function isJobFile(argv: readonly string[]): boolean {
  return /^job run .*\.ya?ml$/.test(argv.join(" "));
}

function mayBeOurs(program: Command, argv: readonly string[]): boolean {
  const [first = "help"] = argv;
  const isKnown =
    first === "help" || first.startsWith("-") || subcommandOf(program, first) !== undefined;
  return isKnown && !argv.some((word) => misread.test(word));
}
