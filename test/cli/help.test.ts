import t from "tap";
import { addDaemonCommand } from "../../src/cli/daemon-commands.ts";
import { isHelpOrVersionExit, parseAndRun } from "../../src/cli/parse.ts";
import { makeProgram } from "../../src/cli/program.ts";
import { resolveCommand } from "../../src/cli/session/command-tree.ts";

function createProgram() {
  const program = makeProgram("0");
  addDaemonCommand(program, { version: "0", mainPath: "" });
  return program;
}

/** Runs a command line, and returns what the command at `path` prints. */
async function captureHelp(line: string, path: readonly string[] = []): Promise<string> {
  const program = createProgram();
  const parts: string[] = [];
  resolveCommand(program, path).configureOutput({
    writeOut: (text) => parts.push(text),
    getOutHelpWidth: () => 80,
  });
  await parseAndRun(program, line.split(" ")).catch((error: unknown) => {
    if (!isHelpOrVersionExit(error)) throw error;
  });
  return parts.join("");
}

function listCommands(help: string): readonly string[] {
  return help.match(/(?<=^ {2})[a-z][a-z-]*/gm) ?? [];
}

t.test("--help lists about 25 commands, and says where the others are", async (t) => {
  const help = await captureHelp("--help");
  const { length } = listCommands(help);
  t.ok(length >= 20 && length <= 28, `${length} commands`);
  t.match(help, "skein help --all");
  t.equal(await captureHelp("help"), help);
});

t.test("help --all lists every command once, in a group and within 80 columns", async (t) => {
  const program = createProgram();
  const visible = program.createHelp().visibleCommands(program);
  const help = await captureHelp("help --all");
  t.strictSame(listCommands(help).toSorted(), visible.map((command) => command.name()).sort());
  t.notMatch(help, "Others:");
  t.notMatch(help, /^.{81}/m);
});

t.test("help shows any command or subcommand, and refuses an unknown one", async (t) => {
  t.match(await captureHelp("help voters", ["voters"]), /^Usage: skein voters /);
  t.match(
    await captureHelp("help node drain n1 --force", ["node", "drain"]),
    /^Usage: skein node drain /,
  );
  await t.rejects(captureHelp("help nonsense"), /unknown command 'nonsense'/);
});
