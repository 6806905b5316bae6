import t from "tap";
import { applyPatch, createPatch } from "../../src/gossip/patch.ts";
import { randomBelow, seededRandom } from "../../src/lib/index.ts";

t.test("a patch rebuilds its target after random edits, also of repetitive data", async (t) => {
  const random = seededRandom(1);
  const below = (limit: number) => randomBelow(random, limit);
  const wrong = [];
  for (let round = 0; round < 500; round += 1) {
    const alphabet = [1, 2, 256][round % 3] ?? 0;
    const draw = (length: number) => Array.from({ length }, () => below(alphabet));
    const bytes = draw(below(400));
    const base = Buffer.from(bytes);
    for (let edits = below(5); edits > 0; edits -= 1) {
      bytes.splice(below(bytes.length + 1), below(40), ...draw(below(40)));
    }
    const target = Buffer.from(bytes);
    const rebuilt = applyPatch(base, createPatch(base, target), target.length);
    if (rebuilt === undefined || !target.equals(rebuilt)) wrong.push(round);
  }
  t.strictSame(wrong, []);
});

t.test("a patch copies moved ranges whole, and inserts only new bytes", async (t) => {
  const base = Buffer.from(Array.from({ length: 200 }, (_, at) => at));
  const target = Buffer.concat([base.subarray(101), Buffer.of(255), base.subarray(3, 90)]);
  t.strictSame(createPatch(base, target), [[101, 99], Buffer.of(255), [3, 87]]);
});

t.test("a patch is rejected if it reads past its base or exceeds the size limit", async (t) => {
  const base = Buffer.alloc(10);
  t.equal(applyPatch(base, [[1, 10]], 100), undefined);
  t.equal(applyPatch(base, [[0, 10], base], 19), undefined);
  t.equal(applyPatch(base, [[0, 10], base], 20)?.length, 20);
});
