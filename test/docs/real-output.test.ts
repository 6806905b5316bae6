import { globSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import t from "tap";
import { root } from "../../scripts/run.ts";
import { findTranscripts, setups } from "../printed/transcripts/find.ts";
import { parseBlocks, parseCommands } from "../printed/transcripts/parse.ts";

/** Checks that every guide shows output, and that some test compares all output that is shown. */

const read = (path: string) => readFileSync(join(root, path), "utf8");
const transcripts = findTranscripts();
const pages = globSync(["*.md", "{docs,examples,deploy}/**/*.md"], { cwd: root }).sort();

const blocksRunOf = (page: string) =>
  transcripts.filter(({ setup }) => setup.page === page).flatMap(({ blocks }) => blocks);

t.test("every guide has a console block with output", async (t) => {
  const showsOutput = (page: string) =>
    blocksRunOf(page)
      .filter(({ language }) => language === "console")
      .flatMap(parseCommands)
      .some(({ expected = "" }) => /[^…\s]/.test(expected));
  const guides = pages.filter((page) => /^docs\/(?:how-to|kubernetes)\//.test(page));
  t.ok(guides.includes("docs/how-to/images.md"), "the guides are found");
  t.strictSame(
    guides.filter((page) => !showsOutput(page)),
    [],
    'see "Real output" in CONTRIBUTING.md',
  );
});

t.test("every console block, and every block with a prompt, is part of a transcript", async (t) => {
  const notRun = pages.flatMap((page) => {
    const text = read(page);
    // The fences are found without the parser, which might have missed one.
    const consoleLines = text
      .split("\n")
      .flatMap((row, index) => (/^[ >]*```+ *console\b/.test(row) ? [index + 1] : []));
    const promptLines = parseBlocks(text)
      .filter((block) => /^\$ /m.test(block.text))
      .map(({ line }) => line);
    const linesRun = new Set(blocksRunOf(page).map(({ line }) => line));
    const missed = new Set([...consoleLines, ...promptLines]).difference(linesRun);
    return [...missed].map((line) => `${page}:${line}`);
  });
  t.strictSame(notRun, []);
});

t.test("a test that a setup names in `runBy` runs and checks that page's transcript", async (t) => {
  for (const { page, runBy } of setups) {
    if (runBy === undefined) continue;
    const code = read(runBy);
    const needed = [basename(page), "findTranscriptRunBy(", "runTranscript(", "checkTranscript("];
    t.strictSame(
      needed.filter((text) => !code.includes(text)),
      [],
      `${runBy} runs ${page}`,
    );
  }
});

t.test("every setup applies to a transcript, and every section that it names exists", async (t) => {
  const used = new Set(transcripts.map(({ setup }) => setup));
  const unused = setups.filter((setup) => !used.has(setup)).map(({ page }) => page);
  t.strictSame(unused, []);
  const missing = setups.flatMap(({ page, sections = [] }) =>
    sections.filter((section) => !read(page).includes(`\n## ${section}\n`)),
  );
  t.strictSame(missing, []);
});

t.test("a page that shares the default cluster asks for no other kind", async (t) => {
  const contradictory = setups.filter(
    ({ sharesCluster, engines, simulate, nodes }) =>
      sharesCluster && [engines, simulate, nodes].some((option) => option !== undefined),
  );
  t.strictSame(
    contradictory.map(({ page }) => page),
    [],
  );
});
