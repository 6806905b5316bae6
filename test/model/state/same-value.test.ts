import t from "tap";
import { sameValue } from "../../../src/model/state/index.ts";

t.test("sameValue matches a value's copy and nothing else", async (t) => {
  const values = [
    undefined,
    null,
    0,
    1,
    Number.NaN,
    "",
    "a",
    [],
    ["a"],
    ["a", "b"],
    ["a", "c"],
    {},
    { 0: "a" },
    { 0: "a", length: 1 },
    { a: [{ b: 1 }] },
    { a: [{ b: 2 }] },
  ];
  for (const value of values) {
    const copy = structuredClone(value);
    t.strictSame(
      values.filter((other) => sameValue(copy, other)),
      [value],
    );
  }
});

t.test("sameValue ignores key order and undefined keys", async (t) => {
  t.equal(sameValue({ a: 1, b: 2, c: undefined }, { d: undefined, b: 2, a: 1 }), true);
});
