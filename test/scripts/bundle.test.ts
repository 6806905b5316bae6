import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { buildPackage } from "../../scripts/package.ts";

t.test(
  "the chunk of helpers, which every command loads, is small and imports nothing",
  async (t) => {
    const skein = process.env["SKEIN_BUNDLED"] ?? (await buildPackage(t.testdir()));
    const dist = join(skein, "../../dist");
    const chunks = readdirSync(dist).filter((name) => name.startsWith("helpers-"));
    t.equal(chunks.length, 1);
    const code = readFileSync(join(dist, ...chunks), "utf8");
    t.notMatch(code, /^import /m);
    t.ok(code.length < 150_000, `${code.length} bytes`);
  },
);
