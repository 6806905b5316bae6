import t from "tap";
import { defaultThreads } from "../../sim/pool.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { testPlantedBugs } from "./planted-bugs.ts";

const threads = defaultThreads();
const events = ["old snapshots", "young snapshots", "old clones", "young clones", "stood back"];

t.test("a reverted or cloned disk stands back, and no acknowledged change is lost", async (t) => {
  const { failure, totals } = await runSeeds("stale-disk", 1, { count: 100, threads });
  const replay = `replay: npm run sim -- stale-disk --seed ${failure?.seed} --trace`;
  t.equal(failure?.why, undefined, replay);
  for (const event of events) t.ok((totals[event] ?? 0) > 0, `${event}: ${totals[event]} times`);
});

testPlantedBugs(t, "stale-disk");
