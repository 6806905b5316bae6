import { type Command, Help, type Option } from "commander";
import t from "tap";
import { addDaemonCommand } from "../../src/cli/daemon-commands.ts";
import { makeProgram } from "../../src/cli/program.ts";
import { checkGeneratedBlocks, code, codeList, renderTable } from "./generated.ts";

const help = new Help();
const program = makeProgram("0.0.0");
addDaemonCommand(program, { version: "0.0.0", mainPath: "" });

/** A flag is described once if this many commands have it with the same meaning. */
const minSharedUses = 4;

/** Commands that take most flags of another, and list only the differences. */
const baseCommands: Readonly<Record<string, string>> = {
  install: "daemon",
  "node add": "daemon",
  "node rejoin": "daemon",
  "source set": "source add",
};

function listCommands(parent: Command): readonly Command[] {
  return help
    .visibleCommands(parent)
    .filter((command) => command.name() !== "help")
    .toSorted((a, b) => a.name().localeCompare(b.name(), "en"))
    .flatMap((command) => [command, ...listCommands(command)]);
}

function pathOf(command: Command): string {
  const { parent } = command;
  return parent?.parent ? `${pathOf(parent)} ${command.name()}` : command.name();
}

function flagsOf(command: Command): readonly Option[] {
  return command.options.filter((flag) => !flag.hidden && !program.options.includes(flag));
}

const nameOf = (flag: Option) => flag.long ?? flag.flags;
const describeFlag = (flag: Option) => `${code(flag.flags)}: ${help.optionDescription(flag)}`;

function includesFlag(flags: readonly Option[], flag: Option): boolean {
  return flags.map(describeFlag).includes(describeFlag(flag));
}

/** Shares only the most frequent meaning of a name, so that the name identifies its row. */
function findSharedFlags(flags: readonly Option[]): readonly Option[] {
  return [...Map.groupBy(flags, nameOf).values()]
    .flatMap((sameName) => {
      const meanings = [...Map.groupBy(sameName, describeFlag).values()];
      const [uses = []] = meanings.toSorted((a, b) => b.length - a.length);
      return uses.length >= minSharedUses ? uses.slice(0, 1) : [];
    })
    .toSorted((a, b) => nameOf(a).localeCompare(nameOf(b), "en"));
}

const commands = listCommands(program);
// As a fourth user of the daemon's flags, it would move them all to the shared table.
const flagOwners = commands.filter((command) => pathOf(command) !== "node rejoin");
const sharedFlags = findSharedFlags(flagOwners.flatMap(flagsOf));

function describeBase(command: Command, base: Command): string {
  const names = flagsOf(command).map(nameOf);
  const missing = flagsOf(base)
    .map(nameOf)
    .filter((name) => !names.includes(name));
  const exceptions = missing.length > 0 ? `, except ${codeList(missing)}` : "";
  return `the flags of ${code(pathOf(base))}${exceptions}`;
}

function renderCommand(command: Command): string {
  const path = pathOf(command);
  const base = commands.find((other) => pathOf(other) === baseCommands[path]);
  const inherited = base ? flagsOf(base) : [];
  const flags = flagsOf(command).filter((flag) => !includesFlag(inherited, flag));
  const shared = flags.filter((flag) => includesFlag(sharedFlags, flag));
  const usage = [
    path,
    ...shared.map((flag) => `[${nameOf(flag)}]`),
    command.usage().replace(/\[options\] ?/, ""),
  ];
  const items = [
    ...command.registeredArguments
      .filter(({ description }) => description !== "")
      .map((argument) => `${code(argument.name())}: ${help.argumentDescription(argument)}`),
    ...flags.filter((flag) => !shared.includes(flag)).map(describeFlag),
    ...(base ? [describeBase(command, base)] : []),
  ];
  const paragraphs = [
    command.parent === program ? `## ${path}` : "",
    `**${code(usage.join(" ").trim())}**: ${command.description()}`,
    items.map((item) => `- ${item}`).join("\n"),
  ];
  return paragraphs.filter((paragraph) => paragraph !== "").join("\n\n");
}

function renderFlagTable(flags: readonly Option[]): string {
  const rows = flags.map((flag) => [code(flag.flags), help.optionDescription(flag)]);
  return renderTable(["Flag", "Meaning"], rows);
}

t.test("the command reference matches the CLI's help", async (t) => {
  checkGeneratedBlocks(t, "commands.md", {
    global: renderFlagTable(program.options.filter(({ hidden }) => !hidden)),
    shared: renderFlagTable(sharedFlags),
    commands: commands.map(renderCommand).join("\n\n"),
  });
});
