import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { buildPackage } from "../../scripts/package.ts";

const skein = process.env["SKEIN_BUNDLED"] ?? (await buildPackage(t.testdir()));
const dist = join(skein, "../../dist");

/** Returns the code of a chunk, and of all that it imports statically. */
function readWithImports(name: string): string {
  const chunks = new Set(readdirSync(dist).filter((file) => file.startsWith(`${name}-`)));
  let all = "";
  for (const chunk of chunks) {
    const code = readFileSync(join(dist, chunk), "utf8");
    for (const [, imported = ""] of code.matchAll(/^import .*"\.\/(.+)";$/gm)) chunks.add(imported);
    all += code;
  }
  return all;
}

t.test("the daemon loads the schemas of commands, and the proxy does not", async (t) => {
  const hasSchemas = (name: string) => readWithImports(name).includes("const commandSchema =");
  t.strictSame(["run-daemon", "proxy-process"].map(hasSchemas), [true, false]);
});

t.test("the code that the daemon and the proxy keep in memory stays small", async (t) => {
  for (const [name, maxBytes] of [
    ["run-daemon", 6_120_000],
    ["proxy-process", 1_450_000],
  ] as const) {
    const bytes = readWithImports(name).length;
    t.ok(bytes > 0 && bytes < maxBytes, `${name}: ${bytes} bytes`);
  }
});

t.test(
  "the chunk of helpers, which every command loads, is small and imports nothing",
  async (t) => {
    const chunks = readdirSync(dist).filter((name) => name.startsWith("helpers-"));
    t.equal(chunks.length, 1);
    const code = readFileSync(join(dist, ...chunks), "utf8");
    t.notMatch(code, /^import /m);
    t.ok(code.length < 160_000, `${code.length} bytes`);
  },
);
