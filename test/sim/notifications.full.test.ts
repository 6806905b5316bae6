import t from "tap";
import { defaultThreads } from "../../sim/pool.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { testPlantedBugs } from "./planted-bugs.ts";

t.test("every alert and its end reach every receiver in simulated runs", async (t) => {
  const count = 24;
  const threads = defaultThreads();
  const { failure, totals } = await runSeeds("notifications", 1, { count, threads });
  t.equal(
    failure?.why,
    undefined,
    `see: npm run sim -- notifications --seed ${failure?.seed} --trace`,
  );
  t.ok((totals["faults"] ?? 0) > count);
});

testPlantedBugs(t, "notifications");
