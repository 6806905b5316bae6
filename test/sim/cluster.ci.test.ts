import t from "tap";
import { runClusterSimulation } from "../../sim/cluster/world.ts";
import { defaultThreads } from "../../sim/pool.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { notFull, perTier } from "../tier.ts";
import { testPlantedBugs } from "./planted-bugs.ts";

/**
 * Seeds that found bugs:
 * - 232: a node without a quorum restarted an unfenced task whose service was recreated as fenced.
 * - 72012: an update overtook another during a drain.
 * - 74184: an update was paused while its tasks were briefly up.
 * - 74347: a service was scaled down during an update.
 * - 200430: a start continued while the engine was unresponsive.
 * - 200495: a node restarted inside a partition and started a fenced task.
 */
const regressionSeeds = [232, 72_012, 74_184, 74_347, 200_430, 200_495];
/**
 * Fixed, because a random seed mostly finds bugs that predate the change under test. Search further
 * with `npm run sim -- cluster --seeds N --from random`.
 */
const usualSeeds = perTier({ gate: 4, full: 16 });

t.test("the cluster's invariants hold in simulated runs, and all runs recover", async (t) => {
  for (const [first, count] of [
    ...regressionSeeds.map((seed) => [seed, 1] as const),
    [100, usualSeeds] as const,
  ]) {
    const { failure, totals } = await runSeeds("cluster", first, {
      count,
      threads: defaultThreads(),
    });
    const replay = `npm run sim -- cluster --seed ${failure?.seed} --trace`;
    t.equal(failure?.why, undefined, `${count} seeds from ${first}; see a failure with: ${replay}`);
    if (count < usualSeeds) continue;
    const total = (name: string) => totals[name] ?? 0;
    t.ok(
      total("containers started") > 5 * count && total("faults") > 2 * count,
      "containers ran under faults",
    );
    t.ok(
      total("entries committed") > 20 * count && total("user actions") > 2 * count,
      "users made changes",
    );
    // Upgrades are too rare for the few seeds of the gate.
    if (notFull !== undefined) continue;
    t.ok(
      total("address range wraps") > 0 && total("upgrades") > 0,
      "some clusters wrapped their address range or were upgraded",
    );
  }
});

t.test("a cluster run is determined by its seed", async (t) => {
  const traces: string[][] = [[], []];
  for (const trace of traces)
    await runClusterSimulation({ seed: 7, print: (line) => trace.push(line) });
  t.ok((traces[0]?.length ?? 0) > 100);
  t.equal(traces[0]?.join("\n") === traces[1]?.join("\n"), true);
});

testPlantedBugs(t, "cluster");
