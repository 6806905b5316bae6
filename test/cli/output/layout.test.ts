import t from "tap";
import { fitTable } from "../../../src/cli/output/fit-table.ts";
import { formatTable } from "../../../src/cli/output/table.ts";
import { seededRandom } from "../../../src/lib/index.ts";
import { displayWidth, wordWrap } from "../../../src/ui/tui/text-width.ts";

const reason = "It is pending on all three nodes (skein why shop/web)";
const headings = ["TASK", "ADDRESS", "NODE", "MESSAGE"];
const row = ["web.1", "198.18.1.3", "東京", reason];
const at = (width: number) =>
  fitTable([headings, row], { width, spare: ["ADDRESS"] })
    .trimEnd()
    .split("\n");

t.test("character widths match those of a terminal", async (t) => {
  t.strictSame(
    ["ab", "東京", "e\u0301", "👩‍👩‍👧", "❤️", "🇯🇵", "\u200b"].map(displayWidth),
    [2, 4, 1, 2, 2, 2, 0],
  );
});

t.test(
  "a narrow table drops spare columns, and keeps a message and its command whole",
  async (t) => {
    t.strictSame(at(80), [
      "TASK   ADDRESS     NODE  MESSAGE",
      `web.1  198.18.1.3  東京  ${reason}`,
    ]);
    t.equal(at(70)[2], `${" ".repeat(25)}(skein why shop/web)`);
    t.strictSame(at(22), [
      "TASK   NODE",
      "web.1  東京",
      "  It is pending on all",
      "  three nodes",
      "  (skein why shop/web)",
    ]);
  },
);

t.test("lines keep their indent, and break between the parts of lists and images", async (t) => {
  t.strictSame(wordWrap("  web:1@sha256:ab,:80,:443", 13), [
    "  web:1",
    "  @sha256:ab,",
    "  :80,:443",
  ]);
});

t.test("random tables fit the width and lose no text", async (t) => {
  const signs = [..."aaaaXX東,@ "];
  const count = (text: string) => text.split("X").length;
  const broken = Array.from({ length: 40 }, (_, seed) => seed).filter((seed) => {
    const random = seededRandom(seed);
    const below = (limit: number) => Math.floor(random.next() * limit);
    const cell = () => Array.from({ length: below(50) }, () => signs[below(signs.length)]).join("");
    const heads = [...Array.from({ length: below(10) }, String), "MESSAGE"];
    const cells = heads.map(cell);
    const width = 30 + below(70);
    const text = fitTable(
      [
        ["NAME", ...heads],
        ["web", ...cells],
      ],
      { width, spare: [] },
    );
    return (
      text.split("\n").some((line) => displayWidth(line) > width) ||
      count(text) !== count(cells.join(""))
    );
  });
  t.strictSame(broken, []);
});

t.test("a table is not truncated in a pipe", async (t) => {
  const long = reason.repeat(5);
  const text = formatTable(["A", "MESSAGE"], [["a", long]], {
    spare: ["A"],
    cut: { after: 0, see: "" },
  });
  t.equal(text, `A  MESSAGE\na  ${long}\n`);
});
