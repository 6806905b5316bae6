import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";

const root = join(import.meta.dirname, "../..");
const read = (path: string) => readFileSync(join(root, path), "utf8");
const sources = globSync("{src,sim,scripts,deploy}/**/*.{ts,tsx,yaml}", { cwd: root }).map(
  (path) => ({
    path,
    text: read(path),
  }),
);

/** The frozen words that have no ordinary use, and so should not spread from their keys. */
const frozenWord =
  /\b(?:agreed|asker|attention|companion|deed|detour|door|equipment|feeder|figure|hatch|intent|(?<!state )machine|parcel|patience|piece|seat|stranger|succession|trial|trouble|twin|wanted)s?\b/;

const usesFrozenWord = (name: string) =>
  frozenWord.test(name.replace(/[\W_]|(?=[A-Z])/g, " ").toLowerCase());

t.test("file names and exports use standard terms, not frozen spellings", async (t) => {
  const names = sources.flatMap(({ path, text }) => [
    path,
    ...(text.match(/(?<=^export (?:async )?(?:function\*?|class|const|type|interface) )\w+/gm) ??
      []),
  ]);
  t.ok(names.includes("ClusterState"), "exports are found");
  t.ok(usesFrozenWord("noteDeeds"), "camel case is split");
  t.strictSame(names.filter(usesFrozenWord), [], "see docs/contributing/frozen-spellings.md");
});

t.test("every documented frozen spelling is still in the source", async (t) => {
  const cells = read("docs/contributing/frozen-spellings.md").match(/^\| `[^|]+/gm) ?? [];
  const spellings = cells.flatMap((cell) => cell.split("`").filter((_, index) => index % 2 === 1));
  t.ok(spellings.includes("note_deed"), "the table is parsed");
  t.strictSame(
    spellings.filter((spelling) => !sources.some(({ text }) => text.includes(spelling))),
    [],
  );
});
