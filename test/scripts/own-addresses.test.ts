import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { root } from "../../scripts/run.ts";

/** Test files run in parallel, so two that use the same address would fail only intermittently. */

/** The host's own range, and that of the resolver's fixtures. */
const common = ["127.0.0.", "127.0.53."];

t.test("each range 127.0.N.x is used by one file", async (t) => {
  const uses = globSync("{test,scripts}/**/*.ts", { cwd: root }).flatMap((file) => {
    const ranges = new Set(readFileSync(join(root, file), "utf8").match(/127\.0\.\d+\./g));
    return [...ranges].filter((range) => !common.includes(range)).map((range) => ({ range, file }));
  });
  const byRange = [...Map.groupBy(uses, ({ range }) => range).values()];
  t.ok(byRange.length > 10, "ranges are found");
  t.strictSame(byRange.filter((files) => files.length > 1).flat(), []);
});
