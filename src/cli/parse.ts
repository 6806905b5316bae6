import { type Command, CommanderError } from "commander";
import { givenBefore } from "./client-command.ts";
import { subcommandOf } from "./command-tree.ts";
import { exitCode } from "./exit-code.ts";
import { outputOf, type Shared } from "./process-session.ts";

/** Words of Nomad, which would pass for `-n amespace`, `-p urge` and the name of an image. */
const misread = /^-(?:namespace|purge)\b|\.(?:nomad|hcl)$/;

/**
 * Runs a command line. One that is not ours is looked up among the habits from other tools: so their
 * table changes the meaning of no command, and costs it no time.
 * @throws CommanderError with what is to be said, where the line is not run
 */
export async function parseAndRun(program: Command, argv: readonly string[]): Promise<void> {
  let hasBegun = false;
  program.hook("preAction", (_program, command) => {
    // `-o yaml` is a habit too.
    outputOf({ ...givenBefore(command), ...command.opts<Shared>() });
    hasBegun = true;
  });
  if (mayBeOurs(program, argv)) {
    try {
      await program.parseAsync(argv, { from: "user" });
      return;
    } catch (error) {
      if (hasBegun || hasPrinted(error)) throw error;
    }
  }
  const { translate } = await import("./habits/translate.ts");
  const meant = translate(program, argv);
  if (meant?.kind === "hint") {
    const { offer } = meant;
    const fitted = offer && (await (await import("./habits/offer.ts")).fittedOffer(program, offer));
    throw new CommanderError(exitCode.usage, "skein.habit", `skein: ${fitted ?? meant.text}`);
  }
  // What the table does not know either fails as it did.
  await program.parseAsync(meant?.argv ?? argv, { from: "user" });
}

/** Whether commander has ended with help or the version, rather than with a complaint. */
export function hasPrinted(error: unknown): boolean {
  return (
    error instanceof CommanderError && (error.exitCode === 0 || error.code === "commander.help")
  );
}

function mayBeOurs(program: Command, argv: readonly string[]): boolean {
  const [first = "help"] = argv;
  const isKnown =
    first === "help" || first.startsWith("-") || subcommandOf(program, first) !== undefined;
  return isKnown && !argv.some((word) => misread.test(word));
}
