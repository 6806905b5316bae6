import { globSync, readFileSync, writeFileSync } from "node:fs";
import { basename, dirname } from "node:path";
import { fileURLToPath } from "node:url";
import t from "tap";
import { tierOf } from "../../scripts/test-plan.ts";
import { requirementGroups } from "./requirements.ts";

const root = new URL("../../", import.meta.url);
const page = new URL("docs/contributing/coverage.md", root);

type Found = { readonly file: string; readonly name: string };

/** Finds the tests whose names start with requirement ids, by id. */
function findTestsByRequirement(): ReadonlyMap<string, readonly Found[]> {
  const found = new Map<string, Found[]>();
  const files = globSync("test/**/*.{test,checks}.ts", { cwd: fileURLToPath(root) }).sort();
  for (const file of files) {
    const source = readFileSync(new URL(file, root), "utf8");
    const names = source.matchAll(/"((?:\[[A-Z]\d+\] )+[^"]*)"|`((?:\[[A-Z]\d+\] )+[^`]*)`/g);
    for (const [, plain, template] of names) {
      const name = plain ?? template ?? "";
      for (const [, row = ""] of name.matchAll(/\[([A-Z]\d+)\]/g)) {
        found.set(row, [...(found.get(row) ?? []), { file, name }]);
      }
    }
  }
  return found;
}

/** A `.checks.ts` file has the tier of the test file beside it that imports it. */
function findTier(file: string): string {
  if (file.endsWith(".test.ts")) return tierOf(file);
  const importer = globSync(`${dirname(file)}/*.test.ts`, { cwd: fileURLToPath(root) }).find(
    (each) => readFileSync(new URL(each, root), "utf8").includes(`./${basename(file)}`),
  );
  if (importer === undefined) throw new Error(`no test file imports ${file}`);
  return tierOf(importer);
}

function renderPage(found: ReadonlyMap<string, readonly Found[]>): string {
  const lines = [
    "# What the tests cover",
    "",
    "Each requirement, and the tests that carry its number. Generated from the tests' names.",
    "",
    "Each test is marked with the [tier](../../CONTRIBUTING.md#tests) of its file. Only `fast` and `ci` run for every change. A `full` file may leave single cases to `--long`.",
  ];
  for (const [group, requirements] of requirementGroups) {
    lines.push("", `## ${group}`);
    for (const [row, title] of Object.entries(requirements)) {
      const tests = found.get(row) ?? [];
      lines.push("", `**${row}** ${title}`, "");
      if (tests.length === 0) lines.push("- no test of its own");
      for (const { file, name } of tests) {
        const words = name.replace(/^(\[[A-Z]\d+\] )+/, "").replaceAll(/\$\{[^}]*\}/g, "…");
        lines.push(`- ${words} (\`${file}\`, ${findTier(file)})`);
      }
    }
  }
  return `${lines.join("\n")}\n`;
}

const found = findTestsByRequirement();
// `SKEIN_WRITE_DOCS=1` regenerates the page.
if (process.env["SKEIN_WRITE_DOCS"] === "1") writeFileSync(page, renderPage(found));

t.test("the coverage page matches the test names", async (t) => {
  const hint = "Run `SKEIN_WRITE_DOCS=1 tap test/docs/coverage.test.ts` to regenerate it.";
  t.equal(readFileSync(page, "utf8"), renderPage(found), hint);
});
