import { deepStrictEqual, equal } from "node:assert/strict";
import t from "tap";
import { randomBelow, seededRandom } from "../../src/lib/index.ts";
import { Slab } from "../../src/proxy/roster.ts";

t.test("a slab behaves like a set and reuses its slots", async (t) => {
  const random = seededRandom(5);
  const roster = new Slab<number>();
  const set = new Set<number>();
  const places = new Map<number, number>();
  for (let step = 0; step < 2_000; step += 1) {
    const member = randomBelow(random, 20);
    if (set.has(member) || step % 3 === 0) {
      equal(roster.remove(member, places.get(member) ?? 0), set.delete(member));
    } else {
      set.add(member);
      places.set(member, roster.add(member));
    }
    equal(roster.size, set.size);
    deepStrictEqual(new Set(roster.all()), set);
    deepStrictEqual(new Set([...set].map(() => roster.nextBatch(1)[0]?.[0])), set);
  }
  t.ok(Math.max(...places.values()) < 20);
});

t.test("batches skips members that are removed during iteration", async (t) => {
  const roster = new Slab<string>();
  for (const name of "abcde") roster.add(name);
  const parts = roster.batches(2);
  t.strictSame(parts.next().value, ["a", "b"]);
  roster.remove("c", 2);
  t.strictSame([...parts], [["d"], ["e"]]);
});
