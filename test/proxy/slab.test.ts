import { deepStrictEqual, equal } from "node:assert/strict";
import t from "tap";
import { randomBelow, seededRandom } from "../../src/lib/index.ts";
import { Slab } from "../../src/proxy/slab.ts";

t.test("a slab behaves like a set and reuses its slots", async (t) => {
  const random = seededRandom(5);
  const slab = new Slab<number>();
  const set = new Set<number>();
  const indexes = new Map<number, number>();
  for (let step = 0; step < 2_000; step += 1) {
    const member = randomBelow(random, 20);
    if (set.has(member) || step % 3 === 0) {
      equal(slab.remove(member, indexes.get(member) ?? 0), set.delete(member));
    } else {
      set.add(member);
      indexes.set(member, slab.add(member));
    }
    equal(slab.size, set.size);
    deepStrictEqual(new Set(slab.all()), set);
    deepStrictEqual(new Set([...set].map(() => slab.nextBatch(1)[0]?.[0])), set);
  }
  t.ok(Math.max(...indexes.values()) < 20);
});

t.test("batches skips members that are removed during iteration", async (t) => {
  const slab = new Slab<string>();
  for (const name of "abcde") slab.add(name);
  const batches = slab.batches(2);
  t.strictSame(batches.next().value, ["a", "b"]);
  slab.remove("c", 2);
  t.strictSame([...batches], [["d"], ["e"]]);
});
