import t from "tap";
import { taskId } from "../../src/lib/index.ts";
import { combineFeatures, type PrestartHook } from "../../src/node/feature.ts";
import { clockWarnings } from "../../src/node/report/clock-warning.ts";
import { template } from "../builders.ts";

const request = { taskId: taskId("t1"), name: "web", template: template(), labels: {} };
const { signal } = new AbortController();

function append(suffix: string): PrestartHook {
  return async (request) => ({ ...request, name: `${request.name}-${suffix}` });
}

t.test("combineFeatures chains prestart hooks in order", async (t) => {
  const { prestart } = combineFeatures([{ prestart: append("a") }, {}, { prestart: append("b") }]);
  t.equal((await prestart(request, { signal })).name, "web-a-b");
});

t.test("combineFeatures stops at the first prestart hook that fails", async (t) => {
  const later = t.captureFn(append("a"));
  const { prestart } = combineFeatures([
    { prestart: () => Promise.reject(new Error("no image")) },
    { prestart: later },
  ]);
  await t.rejects(prestart(request, { signal }), { message: "no image" });
  t.equal(later.calls.length, 0);
});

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
