import t from "tap";
import { combineFeatures } from "../../src/node/feature.ts";
import { clockWarnings } from "../../src/node/report/clock-warning.ts";

t.test("combineFeatures merges handlers, also of combined features", async (t) => {
  const inner = combineFeatures([{ handlers: { a: 1 } }, {}]);
  t.same(combineFeatures([inner, { handlers: { b: 2 } }]).handlers, { a: 1, b: 2 });
});

t.test("combineFeatures reads current warnings and keeps status warnings apart", async (t) => {
  let skewMs = 0;
  const { warnings, statusWarnings } = combineFeatures([
    { warnings: () => clockWarnings(skewMs) },
    {},
  ]);
  t.same(warnings(), []);
  skewMs = 3_600_000;
  t.equal(warnings().length, 1);
  t.same(statusWarnings(), []);
});
