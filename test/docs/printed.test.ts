import { readFileSync } from "node:fs";
import t from "tap";
import { findCommandsInTest, hasFlagsOf } from "../printed/commands-in-test.ts";
import { exceptions } from "../printed/exceptions.ts";
import { findInMessage, findInPage, findInSource, findPrinted } from "../printed/find.ts";
import { plan } from "../printed/plan.ts";

/**
 * Checks that every command in docs and messages is covered. test/e2e/cli/printed.test.ts runs
 * them.
 */

const printed = findPrinted();
const { cases, excepted, problems } = plan(printed);

t.test("every printed command is run by a test or has an exception", async (t) => {
  t.strictSame(problems, []);
  for (const where of ["README", "docs/", "src/", "bin/"]) {
    t.ok(
      printed.some(({ file }) => file.startsWith(where)),
      `some are found in ${where}`,
    );
  }
  t.comment(`${printed.length} found`);
  for (const [testbed, some] of Map.groupBy(cases, (each) => each.testbed)) {
    t.comment(`${some.length} lines run on the ${testbed} testbed`);
  }
});

t.test("every exception is used, and none leaves a Skein command untested", async (t) => {
  for (const exception of exceptions) {
    const found = excepted.get(exception) ?? [];
    const texts = [...new Set(found.map(({ text }) => text))];
    const why = exception.kind === "run elsewhere" ? exception.test : exception.why;
    t.ok(
      found.length > 0,
      `${found.length} ${exception.kind} (${why}): ${texts.join("; ") || exception.pattern}`,
    );
    if (exception.kind === "run elsewhere") {
      const code = readFileSync(new URL(`../../${exception.test}`, import.meta.url), "utf8");
      const commands = findCommandsInTest(code).filter((command) => exception.as.test(command));
      const missing = texts.filter((text) => !commands.some((each) => hasFlagsOf(each, text)));
      t.strictSame(missing, [], "that test runs each of them with all its flags");
    } else if (exception.kind !== "no command") {
      t.strictSame(
        texts.filter((text) => /^(?:sudo )?skein /.test(text)),
        [],
      );
    }
  }
});

t.test("another test covers a command only if one of its lines has all the flags", async (t) => {
  const code = `const tool = "sudo skein";
    // skein install --in-a-comment
    t.test("skein install --in-a-name", async () => {
      t.match(await a.must(\`\${tool} install --dry-run; skein ls --all\`), "skein install --said");
      run(root, "skein", "install", "--label", label, "--yes");
    });`;
  const commands = findCommandsInTest(code).filter((command) => /^skein install\b/.test(command));
  const isRun = (flags: string) => commands.some((each) => hasFlagsOf(each, `skein ${flags}`));
  const run = ["--dry-run", "--yes --label a=b"];
  const others = ["--dry", "--all", "--dry-run --yes", "--in-a-comment", "--in-a-name", "--said"];
  t.strictSame([...run, ...others].filter(isRun), run);
});

t.test("commands are extracted from the surrounding text", async (t) => {
  const texts = (found: readonly { text: string }[]) => found.map(({ text }) => text);
  t.strictSame(
    texts(findInMessage("It waits (skein why a/b.2). See: skein ls, skein ps. Or: docker ps")),
    ["skein why a/b.2", "skein ls", "skein ps", "docker ps"],
  );
  const page =
    "`skein ls` and `web`\n```sh\na# make \\\n  all # it\n```\n```\n$ skein ps\nTASK\n```";
  t.strictSame(texts(findInPage("a.md", page)), ["skein ls", "make all", "skein ps"]);
});

t.test("an uncovered command is reported with what to add", async (t) => {
  const problemOf = (text: string) => plan(findInSource("a.ts", `\`${text}\``)).problems.join();
  t.match(problemOf("See: skein weave"), /^a\.ts:1: no test runs `skein weave`: .*situations\.ts/);
  t.match(problemOf(`See: skein ps \${it}`), /what it stands for, in `holes`/);
  t.match(problemOf("See: skein ps THING"), /what THING stands for, in `blanks`/);
});
