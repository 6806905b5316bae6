import t from "tap";
import { defaultThreads } from "../../sim/pool.ts";
import { runRotationWorld } from "../../sim/rotation/world.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { notFull, perTier } from "../tier.ts";
import { testPlantedBugs } from "./planted-bugs.ts";

const count = perTier({ gate: 10, full: 100 });
const threads = defaultThreads();
const events = ["rotations", "steps without a node", "late writes refused"];
const rareEvents = ["removals during a rotation", "lost keys replaced"];

t.test("rotations under faults end, and leave every secret readable", async (t) => {
  const { failure, totals } = await runSeeds("rotation", 1, { count, threads });
  t.equal(
    failure?.why,
    undefined,
    `replay: npm run sim -- rotation --seed ${failure?.seed} --trace`,
  );
  for (const event of [...events, ...(notFull ? [] : rareEvents)])
    t.ok((totals[event] ?? 0) > 0, `${event}: ${totals[event]} times`);
});

t.test("a rotation run is determined by its seed", async (t) => {
  const traces: string[][] = [[], []];
  for (const trace of traces)
    await runRotationWorld({ seed: 2, print: (line) => trace.push(line) });
  t.ok((traces[0]?.length ?? 0) > 100);
  t.strictSame(traces[0], traces[1]);
});

testPlantedBugs(t, "rotation");
