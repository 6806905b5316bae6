import t from "tap";
import { type BugSearch, findPlantedBugs } from "../../sim/find-planted-bugs.ts";
import { defaultThreads } from "../../sim/pool.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { plantedShutdownBugs as bugs } from "../../sim/shutdown/planted-bugs.ts";
import { rounds } from "../../sim/shutdown/rounds.ts";
import { notFull, perTier } from "../tier.ts";

const count = perTier({ gate: 20, full: 300 });
const threads = defaultThreads();

t.test("a planned stop loses no write and copies nothing in full in simulated runs", async (t) => {
  const { failure, totals } = await runSeeds("shutdown", 1, { count, threads });
  t.equal(
    failure?.why,
    undefined,
    `replay: npm run sim -- shutdown --seed ${failure?.seed} --trace`,
  );
  for (const event of [...Object.keys(rounds), "automatic move", "automatic failover"])
    t.ok((totals[event] ?? 0) >= count / 20, `${event}: ${totals[event]} times`);
});

t.test("each planted bug breaks its promise", { skip: notFull ?? false }, async (t) => {
  const searches: BugSearch[] = [];
  await findPlantedBugs(
    { name: "shutdown", bugs },
    { threads, requiresSection: true, onResult: (search) => searches.push(search) },
  );
  t.equal(searches.length, bugs.length);
  for (const { bug, failure } of searches)
    t.equal(failure?.why.split(":")[0], bug.section, bug.name);
});
