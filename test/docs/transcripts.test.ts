import { spawnSync } from "node:child_process";
import t, { type Test } from "tap";
import { findInPage } from "../printed/find.ts";
import { findTranscriptsInPage } from "../printed/transcripts/find.ts";
import { matchesOutput } from "../printed/transcripts/match.ts";
import { type Rule, runTranscript } from "../printed/transcripts/run.ts";

/** Tests how transcripts are read and compared. test/e2e/cli/printed.test.ts runs the real ones. */

const block = (language: string, ...rows: readonly string[]) =>
  ["```".concat(language), ...rows, "```\n"].join("\n");

/** Runs a page in a plain shell, and returns the problem of each command. */
async function problemsOf(t: Test, page: string, rules: readonly Rule<undefined>[] = []) {
  const cwd = t.testdir();
  const type = async (line: string) => {
    const { status, stdout } = spawnSync("bash", ["-c", `exec 2>&1; ${line}`], { cwd });
    return { status: status ?? 128, output: String(stdout) };
  };
  const blocks = findTranscriptsInPage("a.md", page).flatMap((each) => each.blocks);
  const results = await runTranscript(blocks, { type, context: undefined, rules });
  return results.map(({ problem }) => problem ?? "ok");
}

t.test("output matches whatever its column widths, and dots stand for any text", async (t) => {
  const actual = "NAME   STATUS\nn1     ready\n\nn2     down\n";
  for (const expected of ["NAME STATUS\nn1 ready\nn2 down", "…\nn2 …", "NAME …\n…\n…down\n…"])
    t.ok(matchesOutput(actual, expected), expected);
  for (const expected of ["", "NAME STATUS\nn1 ready", "…\nn2 ready", "NAME…down", "…\nn. down"])
    t.notOk(matchesOutput(actual, expected), expected);
});

t.test("files, variables and the folder carry over to later commands", async (t) => {
  const page = [
    "Save this as `site/name`:\n",
    block("text", "it's here"),
    block("sh", "false"),
    block("console", "$ cd site  # a comment", "$ export A=1 B=2", "$ name=$(cat name)"),
    block("console", '$ echo "$name" \\', "    $A$B", "it's here 12"),
    block("console", "$ cat <<EOF", "$B", "EOF", "2").replaceAll(/^(?=.)/gm, "   "),
  ];
  t.strictSame(await problemsOf(t, page.join("")), Array(5).fill("ok"));
});

t.test("a wrong output is reported, and an unexpected failure ends the run", async (t) => {
  const page = block(
    "console",
    "$ echo a",
    "b",
    "$ exit 3",
    "$ echo $?",
    "3",
    "$ exit 4",
    "$ exit 5",
    "$ true",
  );
  t.strictSame(await problemsOf(t, page, [{ command: /exit 4/, status: 4 }]), [
    "it prints something else",
    "ok",
    "ok",
    "ok",
    "it exits with 5 instead of 0",
  ]);
});

t.test("steps run between blocks, and a rule that matches nothing is reported", async (t) => {
  const page = `Repeat this:\n${block("console", "$ echo >>count; wc -l <count", "3")}`;
  const rules = [{ prose: /Repeat/, before: ["echo >count"] }, { command: /^reworded/ }];
  t.strictSame(await problemsOf(t, page, rules), ["ok", "it matches no command"]);
});

t.test("a setup takes its sections, and the other blocks stay together", async (t) => {
  const page = ["A", "B", "C"].map((name) => `## ${name}\n${block("console", "$ true")}`).join("");
  const found = findTranscriptsInPage("a.md", page, [{ page: "a.md", sections: ["B"] }]);
  t.strictSame(
    found.map(({ name, blocks }) => `${name} ${blocks.map(({ section }) => section)}`),
    ["a.md A,C", "a.md#B B"],
  );
});

t.test("the commands of a transcript are not run a second time on their own", async (t) => {
  const page = `${block("console", "$ skein weave")}\`skein ls\`\n${block("sh", "skein ps")}`;
  t.strictSame(
    findInPage("a.md", page).map(({ text }) => text),
    ["skein ls", "skein ps"],
  );
});
