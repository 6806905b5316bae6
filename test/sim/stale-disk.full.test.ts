import t from "tap";
import { type BugSearch, findPlantedBugs } from "../../sim/find-planted-bugs.ts";
import { defaultThreads } from "../../sim/pool.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { plantedStaleDiskBugs } from "../../sim/stale-disk/planted-bugs.ts";

const threads = defaultThreads();
const events = ["old snapshots", "young snapshots", "old clones", "young clones", "stood back"];

t.test("a reverted or cloned disk stands back, and no acknowledged change is lost", async (t) => {
  const { failure, totals } = await runSeeds("stale-disk", 1, { count: 100, threads });
  const replay = `replay: npm run sim -- stale-disk --seed ${failure?.seed} --trace`;
  t.equal(failure?.why, undefined, replay);
  for (const event of events) t.ok((totals[event] ?? 0) > 0, `${event}: ${totals[event]} times`);
});

t.test("each planted bug fails its check", async (t) => {
  const bugs = plantedStaleDiskBugs;
  const searches: BugSearch[] = [];
  const onResult = (search: BugSearch) => searches.push(search);
  await findPlantedBugs({ name: "stale-disk", bugs }, { threads, requiresSection: true, onResult });
  t.equal(searches.length, bugs.length);
  for (const { bug, failure } of searches)
    t.equal(failure?.why.split(":")[0], bug.section, bug.name);
});
