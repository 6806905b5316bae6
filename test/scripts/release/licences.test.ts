import { readFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { findComponents } from "../../../scripts/release/components.ts";
import { formatLicences } from "../../../scripts/release/licences.ts";
import { root } from "../../../scripts/run.ts";

const mit = readFileSync(join(root, "node_modules/zod/LICENSE"), "utf8").trim();

function formatPackage(t: Test, license: string | undefined, files: Record<string, string>) {
  const manifest = JSON.stringify({ name: "sample", version: "1.0.0", license });
  const directory = t.testdir({ node_modules: { sample: { "package.json": manifest, ...files } } });
  return formatLicences(findComponents([join(directory, "node_modules/sample/index.js")]));
}

for (const [condition, files] of Object.entries({
  missing: {},
  empty: { LICENSE: "\n" },
  "only named": { LICENSE: "MIT", "README.md": "## License\n\nMIT" },
  truncated: { LICENSE: mit.slice(0, 400) },
})) {
  t.test(`a licence text that is ${condition} fails the build`, async (t) => {
    t.throws(() => formatPackage(t, "MIT", files), /sample 1\.0\.0 has no complete text/);
  });
}

t.test("a package that declares no licence fails the build", async (t) => {
  t.throws(() => formatPackage(t, undefined, { LICENSE: mit }), /declares no licence/);
});

t.test("a licence is found in the README", async (t) => {
  const text = formatPackage(t, "MIT", { "README.md": `# Usage\n\n## License\n\n${mit}` });
  t.equal(text, `sample 1.0.0 (MIT)\n\n${mit}\n`);
});

t.test("a package that offers Apache-2.0 gets its text, and keeps its notice", async (t) => {
  const text = formatPackage(t, "Apache-2.0 OR MIT", { NOTICE: "Copyright Ann" });
  t.match(text, /Copyright Ann.*END OF TERMS AND CONDITIONS/s);
});

t.test("a module of unknown origin fails the build", async (t) => {
  t.throws(() => findComponents([join(root, "vendor/sample.js")]), /origin .* is unknown/);
});
