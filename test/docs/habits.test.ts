import { readFileSync, writeFileSync } from "node:fs";
import t from "tap";
import { flagHabits } from "../../src/cli/compat/table/flags.ts";
import { tools } from "../../src/cli/compat/table/tools.ts";
import type { Habit } from "../../src/cli/hints/habit.ts";

const page = new URL("../../docs/reference/other-tools.md", import.meta.url);
const marker = "<!-- From here on generated from src/cli/compat/table/. -->\n";

const code = (text: string) => `\`${text.replaceAll("|", "\\|")}\``;
const noteOf = (habit: Habit) => (habit.kind === "same" ? "works" : habit.note);

function section(title: string, headings: readonly string[], rows: readonly string[][]): string {
  const lines = [headings, headings.map(() => "---"), ...rows].map(
    (row) => `| ${row.join(" | ")} |\n`,
  );
  return `\n## ${title}\n\n${lines.join("")}`;
}

/** Keeps only the first of kubectl's names for a kind. */
function shortened(typed: string): string {
  return typed.replace(/([ [][a-z]+)(?:\|[a-z]+){2,}/g, "$1");
}

const commands = tools.map(({ title, habits }) =>
  section(
    title,
    ["There", "Here", "Note"],
    habits.map((habit) => [
      code(title === "kubectl" ? shortened(habit.typed) : habit.typed),
      habit.ours === undefined ? "" : code(habit.ours),
      noteOf(habit),
    ]),
  ),
);

const flags = flagHabits.flatMap(({ commands, habits }) =>
  habits.map((habit) => [
    commands?.map(code).join(", ") ?? "all",
    code(habit.typed),
    habit.ours === "" ? "left out" : ((habit.ours && code(habit.ours)) ?? ""),
    noteOf(habit),
  ]),
);

const [introduction] = readFileSync(page, "utf8").split(marker);
const wanted = [
  introduction,
  marker,
  ...commands,
  section("Flags", ["Commands", "There", "Here", "Note"], flags),
].join("");

if (process.env["SKEIN_WRITE_DOCS"] === "1") writeFileSync(page, wanted);

t.test("the page on other tools matches the alias tables", async (t) => {
  const hint = "Run `SKEIN_WRITE_DOCS=1 npm test -- test/docs` to regenerate it.";
  t.equal(readFileSync(page, "utf8"), wanted, hint);
});
