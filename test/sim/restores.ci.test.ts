import t from "tap";
import { defaultThreads } from "../../sim/pool.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { perTier } from "../tier.ts";
import { testPlantedBugs } from "./planted-bugs.ts";

const count = perTier({ gate: 10, full: 100, long: 1_000 });

t.test(
  "interrupted restores among deploys lose no data, and leave the schema and the stops right",
  async (t) => {
    const { failure, totals } = await runSeeds("restores", 1, { count, threads: defaultThreads() });
    t.equal(
      failure?.why,
      undefined,
      `replay: npm run sim -- restores --seed ${failure?.seed} --trace`,
    );
    for (const event of [
      ...["finished", "taken over", "undone", "aborted"].map((what) => `restores ${what}`),
      ...["finished", "taken over", "aborted"].map((what) => `upgrades ${what}`),
      "deploys during a download",
      "replaced data deleted",
    ])
      t.ok((totals[event] ?? 0) > 0, `${event}: ${totals[event]} times`);
  },
);

testPlantedBugs(t, "restores");
