import { readFileSync } from "node:fs";
import t from "tap";
import { applyEdit } from "../../../sim/planted-source.ts";
import { describeOperation, listOperations, planDrill, standardRuns } from "./plan.ts";
import { plantedBugs } from "./planted-bugs.ts";

t.test("the seeds of the long tier cover every operation, and each has overlaps", async (t) => {
  const { seeds, operations } = standardRuns.long;
  const plans = seeds.map((seed) => planDrill(seed, operations));
  const planned = new Set(plans.flatMap(({ steps }) => steps.flat().map(describeOperation)));
  const all = new Set(listOperations().map(describeOperation));
  t.strictSame([...all.difference(planned)], []);
  t.ok(plans.every(({ steps }) => steps.some((step) => step.length > 1)));
});

t.test("a shorter plan of a seed repeats the start of a longer one", async (t) => {
  t.strictSame(planDrill(7, 10).steps.flat(), planDrill(7, 100).steps.flat().slice(0, 10));
});

t.test("every planted bug still fits the source", async (t) => {
  for (const bug of plantedBugs) {
    const source = readFileSync(new URL(`../../../src/${bug.file}`, import.meta.url), "utf8");
    t.doesNotThrow(() => applyEdit(source, bug), bug.name);
  }
});
