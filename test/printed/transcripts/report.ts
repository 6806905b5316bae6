import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Test } from "tap";
import { root } from "../../../scripts/run.ts";
import type { Transcript } from "./find.ts";
import type { CommandResult } from "./run.ts";

/**
 * Makes one assertion per command. The real output also goes to a file under `.tap/transcripts/`,
 * without TAP's indentation, so that it can be pasted into the page.
 */
export function checkTranscript(
  t: Test,
  { name, setup }: Transcript,
  results: readonly CommandResult[],
): void {
  const file = join(root, ".tap/transcripts", `${name.replace(/\.md\b/, "")}.txt`);
  const sections = results.map(({ shown, line, output, problem }) => {
    const warning = problem === undefined ? "" : `!!! line ${line}: ${problem}\n`;
    return `${warning}${shown}\n${output.replace(/(?<=[^\n])$/, "\n")}`;
  });
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, sections.join(""));
  t.ok(results.length > 0, `${name} has commands`);
  for (const [index, { shown, line, problem }] of results.entries()) {
    const title = `${setup.page}:${line}: ${shown.split("\n")[0]}`;
    if (problem === undefined) t.pass(title);
    else t.fail(title, { real: sections[index], file, at: null, stack: "" });
  }
}
