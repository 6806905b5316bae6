import assert from "node:assert/strict";
import t from "tap";
import { randomBelow, seededRandom } from "../../src/lib/index.ts";
import { countIndex, filterIndex, groupIndex } from "../../src/lib/map-index.ts";
import {
  diffMaps,
  editMap,
  persistentMap,
  pickEntries,
  withEntry,
  withoutKey,
} from "../../src/lib/persistent-map.ts";

type Item = { key: number; group: number };
type Version = { map: ReadonlyMap<number, Item>; model: Map<number, Item> };

/** Versions of a map that grows, shrinks and branches, each beside an equal plain `Map`. */
function history(seed: number) {
  const random = seededRandom(seed);
  const below = (limit: number) => randomBelow(random, limit);
  const versions: Version[] = [{ map: new Map(), model: new Map() }];
  const any = () => versions[below(versions.length)] as Version;
  for (let step = 0; step < 60; step += 1) {
    const base = below(8) === 0 ? any() : (versions.at(-1) as Version);
    const [draft, model] = [editMap(base.map), new Map(base.model)];
    const deleteShare = random.next();
    for (let edits = below(2) ? below(4) : below(1500); edits > 0; edits -= 1) {
      const item = { key: below(900), group: below(400) };
      const deletes = random.next() < deleteShare;
      for (const each of [draft, model]) {
        if (deletes) each.delete(item.key);
        else each.set(item.key, item);
      }
    }
    versions.push({ map: draft.finish(), model });
  }
  return { versions, any, below };
}

const byKey = (a: Item, b: Item) => a.key - b.key;
const large = () =>
  persistentMap(Array.from({ length: 5_000 }, (_, key) => [key, { key, group: key % 100 }]));

for (const seed of [1, 2, 3]) {
  t.test(`persistent map: every version equals a plain Map, seed ${seed}`, async (t) => {
    const { versions, any, below } = history(seed);
    for (const { map, model } of versions) {
      assert.deepEqual([...map], [...model]);
      assert.deepEqual([...map.keys(), ...map.values()], [...model.keys(), ...model.values()]);
      assert.equal(map.size, model.size);
      for (let key = 0; key < 900; key += 1) assert.equal(map.get(key), model.get(key));
      const keys = Array.from({ length: 6 }, () => below(900));
      assert.deepEqual(
        pickEntries(map, keys),
        [...model].filter(([key]) => keys.includes(key)),
      );
      const other = any();
      const expected = [...new Set([...model.keys(), ...other.model.keys()])]
        .map((key) => ({ key, before: other.model.get(key), after: model.get(key) }))
        .filter(({ before, after }) => before !== after);
      assert.deepEqual(diffMaps(other.map, map), expected);
    }
    t.equal(
      new Set(versions.slice(1).map(({ map }) => map instanceof Map)).size,
      2,
      "both forms occur",
    );
  });

  t.test(
    `map indexes: equal a full computation in any order of versions, seed ${seed}`,
    async (t) => {
      const { any } = history(seed);
      const groups = groupIndex((item: Item) => [item.group], byKey);
      const counts = countIndex((item: Item) => [item.group]);
      const even = filterIndex<number, Item>(({ group }) => group % 2 === 0);
      t.doesNotThrow(() => {
        for (let i = 0; i < 40; i += 1) {
          const { map, model } = any();
          const expected = Map.groupBy([...model.values()].sort(byKey), ({ group }) => group);
          assert.deepEqual(new Map(groups(map)), expected);
          assert.deepEqual(
            new Map(counts(map)),
            new Map([...expected].map(([key, items]) => [key, items.length])),
          );
          assert.deepEqual(
            new Map(even(map)),
            new Map([...model].filter(([, { group }]) => group % 2 === 0)),
          );
        }
      });
    },
  );
}

t.test("persistent map: an edit without effect returns the same map", async (t) => {
  const map = large();
  t.ok(withEntry(map, 7, map.get(7)) === map);
  t.ok(withoutKey(map, -1) === map);
});

t.test("persistent map: writing to a finished draft leaves its result alone", async (t) => {
  const draft = editMap(large()).delete(1);
  const first = draft.finish();
  t.equal(draft.delete(2).finish().has(2), false);
  t.equal(first.has(2), true);
});

t.test(
  "groupIndex: one change visits one entry, and other groups keep their identity",
  async (t) => {
    const visited: number[] = [];
    const groups = groupIndex((item: Item) => {
      visited.push(item.key);
      return [item.group];
    }, byKey);
    const map = large();
    const before = groups(map);
    visited.length = 0;
    const after = groups(withoutKey(map, 203));
    t.same(visited, [203]);
    t.same(
      diffMaps(before, after).map(({ key }) => key),
      [3],
    );
  },
);
