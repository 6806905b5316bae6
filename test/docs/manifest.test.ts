import { readFileSync, writeFileSync } from "node:fs";
import t from "tap";
import { formatProblem } from "../../src/compose/load/diagnostics.ts";
import { parseManifest } from "../../src/compose/parse-manifest.ts";
import { manifestSchema } from "../../src/compose/schema/json-schema.ts";
import { keyTable } from "../../src/compose/schema/key-table.ts";
import { checkGeneratedBlocks } from "./generated.ts";
import { renderManifestKeys } from "./manifest-keys.ts";

const schema = new URL("../../docs/reference/manifest.schema.json", import.meta.url);

// `SKEIN_WRITE_DOCS=1` regenerates the schema.
if (process.env["SKEIN_WRITE_DOCS"] === "1") {
  writeFileSync(schema, `${JSON.stringify(manifestSchema(), undefined, 2)}\n`);
}

t.test("the published JSON Schema matches the parser's key table", async (t) => {
  // Compare values, because the formatter wraps lines differently.
  t.strictSame(JSON.parse(readFileSync(schema, "utf8")), manifestSchema());
});

t.test("the manifest reference", async (t) => {
  t.test("matches the parser's key table", async (t) => {
    checkGeneratedBlocks(t, "manifest.md", { keys: renderManifestKeys() });
  });

  t.test("names every key of the table", async (t) => {
    const text = renderManifestKeys();
    for (const key of Object.values(keyTable).flatMap((keys) => Object.keys(keys))) {
      t.ok(text.includes(`\`${key}\``), key);
    }
    t.equal(text.match(/^## /gm)?.length, Object.keys(keyTable).length);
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
