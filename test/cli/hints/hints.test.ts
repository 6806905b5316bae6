import { type Command, CommanderError } from "commander";
import t from "tap";
import { resolveOptions } from "../../../src/cli/command-action.ts";
import { addDaemonCommand } from "../../../src/cli/daemon-commands.ts";
import { makeProgram } from "../../../src/cli/program.ts";
import { qualifyCommands } from "../../../src/cli/session/qualify-commands.ts";
import { type Message, sourceMessages } from "./source-messages.ts";

/** Every command that a message suggests must work as printed. */

type Suggested = { readonly words: readonly string[]; readonly location: string };

/** Finds commands at the start of a text or after a colon, comma, pipe or bracket. */
function commandsIn({ text, parts, location }: Message): readonly Suggested[] {
  return [...text.matchAll(/(?<=[:;,|] |\(|^)skein ([a-z][^:;,|()\n`"]*)/g)].map((match) => {
    const start = match.index + "skein ".length;
    let filledIn = (text.slice(0, start).match(/\ue000/g) ?? []).length;
    const line = (match[1] ?? "").replace(/\. [A-Z].*$|\.$/s, "").trim();
    const words = line.split(" ").map((word) => {
      if (!word.includes("\ue000")) return word;
      return word.replace(/\ue000/g, () => `{${parts[filledIn++]}}`);
    });
    return { words, location };
  });
}

const suggested = sourceMessages
  // Skip certificate subjects, key labels and the text of the manifest reference.
  .filter(({ location }) => !/^src\/(?:transport\/io|compose|model\/spec)\//.test(location))
  .flatMap(commandsIn)
  // Skip the name of the generated manifest, and versioned key derivation labels.
  .filter(({ words }) => words.join(" ") !== "run" && !/^\d+$/.test(words.at(-1) ?? ""));

/** Builds the real program with no-op actions. */
function idleProgram(): Command {
  const program = makeProgram("0");
  addDaemonCommand(program, { version: "0", mainPath: "" });
  // `main.mjs` reads this one itself.
  program.command("proxy").requiredOption("--socket <PATH>").option("--stop");
  const quieten = (command: Command): void => {
    command
      .exitOverride()
      .configureOutput({ writeErr: () => undefined, writeOut: () => undefined });
    if (command.commands.length === 0) command.action(() => undefined);
    for (const each of command.commands) quieten(each);
  };
  quieten(program);
  return program;
}

const parser = idleProgram();

/** Returns the parser's error, if any. */
async function problemWith(words: readonly string[]): Promise<string | undefined> {
  try {
    await parser.parseAsync([...words], { from: "user" });
    return undefined;
  } catch (error) {
    if (error instanceof CommanderError)
      return error.code === "commander.helpDisplayed" ? undefined : error.message;
    throw error;
  }
}

/** Commands that search all namespaces for a service, and fail if it is ambiguous. */
const aboutServices =
  /^(?:logs|ps|why|history|scale|rm|restart|start|stop|rollback|events|exec|(?:rollout|job|cron) \w+) /;

t.test("every command in a message parses", async (t) => {
  t.ok(suggested.length > 60, `${suggested.length} commands were found`);
  for (const { words, location } of suggested) {
    t.equal(await problemWith(words), undefined, `${location}: skein ${words.join(" ")}`);
  }
});

t.test("commands in messages qualify a service with its namespace", async (t) => {
  const some = suggested.filter(({ words }) => aboutServices.test(`${words.join(" ")} `));
  t.ok(some.length > 20);
  for (const { words, location } of some) {
    const line = words.join(" ");
    t.notMatch(line, /(?<!\/)\{(?:[\w.]+\.)?name\}/, `${location}: skein ${line}`);
  }
});

t.test("suggested commands repeat the user's file and project flags", async (t) => {
  const after = (line: string, text: string) => {
    const program = makeProgram("0");
    let output = "";
    for (const command of program.commands) {
      command.action(() => {
        output = qualifyCommands(text, resolveOptions(command));
      });
    }
    program.parse(line.split(" "), { from: "user" });
    return output;
  };
  t.equal(after("lint -f c.yml", "or see `skein convert`"), "or see `skein -f c.yml convert`");
  t.equal(
    after("-f a up -f b -p ci", "Or: skein up --no-build"),
    "Or: skein -n ci -f a -f b up --no-build",
  );
  t.equal(
    after("up -p ci --host h", "Or: skein build, skein ls"),
    "Or: skein --host h -n ci build, skein --host h ls",
  );
  t.equal(after("-f a ps web", "Deploy it: skein up"), "Deploy it: skein -f a up");
  t.equal(
    after("up -f a --host h", 'It printed last: "bad: skein up". See: skein ps "x"'),
    'It printed last: "bad: skein up". See: skein --host h ps "x"',
  );
  t.equal(after("up -f a", "Then:\n  skein up"), "Then:\n  skein -f a up");
  t.equal(after("pull -f a", "Then: skein up -f a"), "Then: skein up -f a");
  t.equal(
    after("ps -n other", "Or: skein up"),
    "Or: skein up",
    "this folder's file is not offered for another project",
  );
});
