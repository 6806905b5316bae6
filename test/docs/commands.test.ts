import { readFileSync, writeFileSync } from "node:fs";
import { type Command, Help, type Option } from "commander";
import t from "tap";
import { addDaemonCommand } from "../../src/cli/daemon-commands.ts";
import { makeProgram } from "../../src/cli/program.ts";

const page = new URL("../../docs/reference/commands.md", import.meta.url);
const help = new Help();
const program = makeProgram("0.0.0");
addDaemonCommand(program, { version: "0.0.0", mainPath: "" });

function renderOptions(options: readonly Option[]): readonly string[] {
  const rows = options
    .filter(({ hidden }) => !hidden)
    .map((option) => [`\`${option.flags}\``, help.optionDescription(option)])
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`);
  return rows.length === 0 ? [] : [["| Flag | |", "|---|---|", ...rows].join("\n")];
}

function renderSections(parent: Command, path: readonly string[]): readonly string[] {
  const commands = help.visibleCommands(parent).filter((each) => each.name() !== "help");
  return commands
    .toSorted((a, b) => a.name().localeCompare(b.name(), "en"))
    .flatMap((command) => {
      const words = [...path, command.name()];
      const usage = [...words, command.usage().replace(/\[options\] ?/, "")].join(" ").trim();
      return [
        `#${"#".repeat(words.length)} ${words.join(" ")}`,
        `\`${usage}\`: ${command.description()}`,
        ...command.registeredArguments
          .filter(({ description }) => description !== "")
          .map((each) => `- \`${each.name()}\`: ${help.argumentDescription(each)}`),
        ...renderOptions(command.options.filter((option) => !program.options.includes(option))),
        ...renderSections(command, words),
      ];
    });
}

const text = `${[
  "# Commands",
  "Generated from the `--help` output. See also [exit statuses](exit-statuses.md). These global flags go before the command name, and most also work after it:",
  ...renderOptions(program.options),
  ...renderSections(program, []),
].join("\n\n")}\n`;

if (process.env["SKEIN_WRITE_DOCS"] === "1") writeFileSync(page, text);

t.test("the command reference matches the CLI's help", async (t) => {
  const hint = "Run `SKEIN_WRITE_DOCS=1 tap test/docs/commands.test.ts` to regenerate it.";
  t.equal(readFileSync(page, "utf8"), text, hint);
});
