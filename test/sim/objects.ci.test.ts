import t from "tap";
import { defaultThreads } from "../../sim/pool.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { perTier } from "../tier.ts";
import { testPlantedBugs } from "./planted-bugs.ts";

t.test(
  "the invariants of objects and pods hold in simulated runs, and all runs recover",
  async (t) => {
    const count = perTier({ gate: 4, full: 16 });
    const { failure, totals } = await runSeeds("objects", 1, { count, threads: defaultThreads() });
    t.equal(failure?.why, undefined, `see: npm run sim -- objects --seed ${failure?.seed} --trace`);
    for (const name of ["put_object", "edit_pod", "stop_task", "faults"])
      t.ok((totals[name] ?? 0) > count, name);
  },
);

testPlantedBugs(t, "objects");
