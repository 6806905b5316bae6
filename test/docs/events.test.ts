import { readFileSync, writeFileSync } from "node:fs";
import t from "tap";
import { renderEventReference } from "../../src/features/events/reference-page.ts";

const page = new URL("../../docs/reference/events.md", import.meta.url);

// `SKEIN_WRITE_DOCS=1` regenerates the page.
if (process.env["SKEIN_WRITE_DOCS"] === "1") writeFileSync(page, renderEventReference());

t.test("the events reference matches the table of reasons", async (t) => {
  const hint = "Run `SKEIN_WRITE_DOCS=1 tap test/docs/events.test.ts` to regenerate it.";
  t.equal(readFileSync(page, "utf8"), renderEventReference(), hint);
});
