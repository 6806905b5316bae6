import { readFileSync, writeFileSync } from "node:fs";
import t from "tap";
import { flagAliases } from "../../src/cli/compat/table/flags.ts";
import { aliasTables } from "../../src/cli/compat/table/tools.ts";
import type { CompatAlias } from "../../src/cli/hints/alias.ts";

const page = new URL("../../docs/reference/other-tools.md", import.meta.url);
const marker = "<!-- From here on generated from src/cli/compat/table/. -->\n";

const code = (text: string) => `\`${text.replaceAll("|", "\\|")}\``;
const noteOf = (alias: CompatAlias) => (alias.kind === "same" ? "works" : alias.note);

function section(title: string, headings: readonly string[], rows: readonly string[][]): string {
  const lines = [headings, headings.map(() => "---"), ...rows].map(
    (row) => `| ${row.join(" | ")} |\n`,
  );
  return `\n## ${title}\n\n${lines.join("")}`;
}

/** Keeps only the first of kubectl's names for a kind. */
function shorten(pattern: string): string {
  return pattern.replace(/([ [][a-z]+)(?:\|[a-z]+){2,}/g, "$1");
}

const commands = aliasTables.map(({ title, aliases }) =>
  section(
    title,
    ["There", "Here", "Note"],
    aliases.map((alias) => [
      code(title === "kubectl" ? shorten(alias.pattern) : alias.pattern),
      alias.replacement === undefined ? "" : code(alias.replacement),
      noteOf(alias),
    ]),
  ),
);

const flags = flagAliases.flatMap(({ commands, aliases }) =>
  aliases.map((alias) => [
    commands?.map(code).join(", ") ?? "all",
    code(alias.pattern),
    alias.replacement === "" ? "left out" : ((alias.replacement && code(alias.replacement)) ?? ""),
    noteOf(alias),
  ]),
);

const [introduction] = readFileSync(page, "utf8").split(marker);
const expected = [
  introduction,
  marker,
  ...commands,
  section("Flags", ["Commands", "There", "Here", "Note"], flags),
].join("");

if (process.env["SKEIN_WRITE_DOCS"] === "1") writeFileSync(page, expected);

t.test("the page on other tools matches the alias tables", async (t) => {
  const hint = "Run `SKEIN_WRITE_DOCS=1 npm test -- test/docs` to regenerate it.";
  t.equal(readFileSync(page, "utf8"), expected, hint);
});
