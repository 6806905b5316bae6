// Keeps the generated blocks of the reference pages in step with the source.

import { readFileSync, writeFileSync } from "node:fs";
import type { Test } from "tap";

/**
 * Compares the text between `<!-- generated: NAME -->` and `<!-- end -->` with `blocks[NAME]`.
 * `SKEIN_WRITE_DOCS=1` rewrites it first. The rest of the page is edited directly.
 */
export function checkGeneratedBlocks(
  t: Test,
  fileName: string,
  blocks: Readonly<Record<string, string>>,
): void {
  const page = new URL(`../../docs/reference/${fileName}`, import.meta.url);
  let expected = readFileSync(page, "utf8");
  for (const [name, text] of Object.entries(blocks)) {
    const block = new RegExp(`(?<=<!-- generated: ${name} -->).*?(?=<!-- end -->)`, "s");
    if (!block.test(expected)) throw new Error(`${fileName} lacks the generated block "${name}".`);
    expected = expected.replace(block, () => `\n\n${text}\n\n`);
  }
  if (process.env["SKEIN_WRITE_DOCS"] === "1") writeFileSync(page, expected);
  const hint = "Run `SKEIN_WRITE_DOCS=1 npm test -- test/docs` to regenerate it.";
  t.equal(readFileSync(page, "utf8"), expected, hint);
}

export function code(text: string): string {
  return `\`${text}\``;
}

export function codeList(texts: readonly string[]): string {
  return texts.map(code).join(", ");
}

export function renderTable(
  headings: readonly string[],
  rows: readonly (readonly string[])[],
): string {
  const renderRow = (cells: readonly string[]) =>
    `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`;
  const rule = `|${"---|".repeat(headings.length)}`;
  return [renderRow(headings), rule, ...rows.map(renderRow)].join("\n");
}
