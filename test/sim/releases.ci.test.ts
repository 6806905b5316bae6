import t from "tap";
import { type BugSearch, findPlantedBugs } from "../../sim/find-planted-bugs.ts";
import { defaultThreads } from "../../sim/pool.ts";
import { changes, faults } from "../../sim/releases/actions.ts";
import { plantedReleaseBugs as bugs } from "../../sim/releases/planted-bugs.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { notFull, perTier } from "../tier.ts";

const count = perTier({ gate: 3, full: 1_000 });
// Loading the simulator in another thread costs more than a few seeds do.
const threads = perTier({ gate: 1, full: defaultThreads() });
const outcomes = ["release succeeded", "release rolled_back", "release superseded"];
const rareEvents = [
  ...Object.keys({ ...changes, ...faults }),
  "release failed",
  "exception: database",
  "exception: failure_action",
  "turn of a store member",
];

t.test("every release ends on one side in simulated runs", async (t) => {
  const { failure, totals } = await runSeeds("releases", 1, { count, threads });
  t.equal(
    failure?.why,
    undefined,
    `replay: npm run sim -- releases --seed ${failure?.seed} --trace`,
  );
  for (const event of [...outcomes, ...(notFull ? [] : rareEvents)])
    t.ok((totals[event] ?? 0) >= count / 20, `${event}: ${totals[event]} times`);
});

t.test("each planted bug breaks its promise", { skip: notFull ?? false }, async (t) => {
  const searches: BugSearch[] = [];
  await findPlantedBugs(
    { name: "releases", bugs },
    { threads, requiresSection: true, onResult: (search) => searches.push(search) },
  );
  t.equal(searches.length, bugs.length);
  for (const { bug, failure } of searches)
    t.equal(failure?.why.split(":")[0], bug.section, bug.name);
});
