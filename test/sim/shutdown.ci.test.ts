import t from "tap";
import { defaultThreads } from "../../sim/pool.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { rounds } from "../../sim/shutdown/rounds.ts";
import { perTier } from "../tier.ts";
import { testPlantedBugs } from "./planted-bugs.ts";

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

testPlantedBugs(t, "shutdown");
