import { readFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { root } from "../../scripts/run.ts";
import { supportedVersions } from "../../src/lib/supported-versions.ts";

t.test("the requirements page lists the supported versions", async (t) => {
  const page = readFileSync(join(root, "docs/reference/requirements.md"), "utf8");
  const rows = page.matchAll(/^\| `([\w-]+)` \| ([\d.]+) \| ([\d.]+) \|/gm);
  const listed = rows.map(([, program, oldest, newest]) => [program, { oldest, newest }]);
  t.strictSame(Object.fromEntries(listed), supportedVersions);
});
