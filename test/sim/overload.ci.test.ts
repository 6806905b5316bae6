import t from "tap";
import { countGossipCosts } from "../../sim/gossip/costs.ts";
import { costOf } from "../../sim/gossip/cpu.ts";
import { defaultThreads } from "../../sim/pool.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { notFull, perTier } from "../tier.ts";
import { testPlantedBugs } from "./planted-bugs.ts";

/** The first seed that leads to suspicions, since the merge gate runs only one. */
const firstSeed = 2;

t.test("starved nodes return to their idle cost by themselves", async (t) => {
  const count = perTier({ gate: 1, full: 12 });
  const { failure } = await runSeeds("overload", firstSeed, { count, threads: defaultThreads() });
  const replay = `npm run sim -- overload --seed ${failure?.seed} --trace`;
  t.equal(failure?.why, undefined, `${count} seeds; see a failure with: ${replay}`);
});

testPlantedBugs(t, "overload");

t.test("a node's costs do not grow with the cluster", { skip: notFull ?? false }, async (t) => {
  const [small, ...larger] = [
    { size: 10, costs: await countGossipCosts(10) },
    { size: 30, costs: await countGossipCosts(30) },
    { size: 100, costs: await countGossipCosts(100) },
  ] as const;
  for (const what of ["idleMinute", "suspicion", "join"] as const) {
    for (const { size, costs } of [small, ...larger]) {
      const counts = Object.entries(costs[what]).map(([work, n]) => `${Math.round(n)} ${work}`);
      t.comment(`${what} with ${size} nodes: ${counts.join(", ")}`);
    }
    for (const { size, costs } of larger) {
      const growth = costOf(costs[what]) / costOf(small.costs[what]);
      t.ok(
        growth <= 1.25,
        `${what} costs each of ${size} nodes ${growth.toFixed(2)} times as much`,
      );
    }
  }
});
