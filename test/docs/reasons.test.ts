import { readFileSync, writeFileSync } from "node:fs";
import t from "tap";
import {
  errorCodes,
  failureCodes,
  pendingCodes,
  warningCodes,
} from "../../src/model/reasons/codes.ts";

const page = new URL("../../docs/reference/reasons.md", import.meta.url);

/** The page with its tables of codes, in their order, generated from the source. */
function generatePage(): string {
  const tables = [failureCodes, pendingCodes, warningCodes, errorCodes];
  const text = readFileSync(page, "utf8").replace(
    /(?<=\| Reason \| Meaning \|\n\|---\|---\|\n)(?:\|.*\n)*/g,
    () =>
      Object.entries(tables.shift() ?? {})
        .map(([code, meaning]) => `| \`${code}\` | ${meaning} |\n`)
        .join(""),
  );
  if (tables.length > 0) throw new Error("The page lacks a table of codes.");
  return text;
}

if (process.env["SKEIN_WRITE_DOCS"] === "1") writeFileSync(page, generatePage());

t.test("the reference lists every reason code", async (t) => {
  t.equal(readFileSync(page, "utf8"), generatePage(), "Regenerate it with SKEIN_WRITE_DOCS=1.");
});
