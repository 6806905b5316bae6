import { readFileSync, writeFileSync } from "node:fs";
import t from "tap";
import { formatProblem } from "../../src/compose/load/diagnostics.ts";
import { parseManifest } from "../../src/compose/parse-manifest.ts";
import { manifestSchema } from "../../src/compose/schema/json-schema.ts";
import { keyTable } from "../../src/compose/schema/key-table.ts";
import { renderSupportMatrix } from "../../src/compose/schema/support-matrix.ts";

const page = new URL("../../docs/reference/manifest.md", import.meta.url);

const schema = new URL("../../docs/reference/manifest.schema.json", import.meta.url);

// `SKEIN_WRITE_DOCS=1` regenerates the pages.
if (process.env["SKEIN_WRITE_DOCS"] === "1") {
  writeFileSync(page, renderSupportMatrix());
  writeFileSync(schema, `${JSON.stringify(manifestSchema(), undefined, 2)}\n`);
}

t.test("the published JSON Schema matches the parser's key table", async (t) => {
  // Compare values, because the formatter wraps lines differently.
  t.strictSame(JSON.parse(readFileSync(schema, "utf8")), manifestSchema());
});

t.test("the manifest reference", async (t) => {
  t.test("matches the parser's key table", async (t) => {
    const hint = "Run `SKEIN_WRITE_DOCS=1 tap test/docs/manifest.test.ts` to regenerate it.";
    t.equal(readFileSync(page, "utf8"), renderSupportMatrix(), hint);
  });

  t.test("names every key of the table", async (t) => {
    const text = renderSupportMatrix();
    for (const key of Object.values(keyTable).flatMap((keys) => Object.keys(keys))) {
      t.ok(text.includes(`\`${key}\``), key);
    }
    t.equal(text.match(/^## /gm)?.length, Object.keys(keyTable).length + 3);
  });
});

for (const name of ["compose", "update-a-service", "placement", "high-availability"]) {
  t.test(`The manifests in the how-to guide ${name} are valid`, async (t) => {
    const guide = new URL(`../../docs/how-to/${name}.md`, import.meta.url);
    const blocks = [...readFileSync(guide, "utf8").matchAll(/```yaml\n(.*?)```/gs)];
    t.ok(blocks.length > 0);
    for (const [, text = ""] of blocks) {
      const files = [{ name: "compose.yaml", text }];
      const parsed = parseManifest({ files, environment: {} });
      t.strictSame(parsed.kind === "invalid" ? parsed.problems.map(formatProblem) : [], []);
    }
  });
}
