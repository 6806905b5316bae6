import t from "tap";
import { defaultThreads } from "../../sim/pool.ts";
import { changes, faults } from "../../sim/releases/actions.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { notFull, perTier } from "../tier.ts";
import { testPlantedBugs } from "./planted-bugs.ts";

const count = perTier({ gate: 6, full: 1_000 });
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

testPlantedBugs(t, "releases");
