import t from "tap";
import { defaultThreads } from "../../sim/pool.ts";
import { runRunnerWorld } from "../../sim/runner/world.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { freshSeed, perTier } from "../tier.ts";
import { testPlantedBugs } from "./planted-bugs.ts";

const knownSeeds = perTier({ gate: 10, full: 40 });
const freshSeeds = perTier({ gate: 10, full: 100 });

t.test("the Raft runner's invariants hold in simulated runs, and all runs recover", async (t) => {
  const fresh = freshSeed();
  t.comment(`fresh seeds from ${fresh}: SIM_FROM=${fresh} repeats them`);
  for (const [first, count] of [
    [1, knownSeeds],
    [fresh, freshSeeds],
  ] as const) {
    const { failure, totals } = await runSeeds("runner", first, {
      count,
      threads: defaultThreads(),
    });
    const replay = `npm run sim -- runner --seed ${failure?.seed} --trace`;
    t.equal(failure?.why, undefined, `${count} seeds from ${first}; see a failure with: ${replay}`);
    const total = (name: string) => totals[name] ?? 0;
    t.ok(
      total("node starts") > total("nodes") && total("faults") > 3 * count,
      "faults were injected",
    );
    t.ok(
      total("writes") > 20 * count && total("calls completed") > 20 * count,
      "client calls completed",
    );
    t.ok(total("runs on log files") > 0, "some runs used the file store");
  }
});

t.test("a runner run is determined by its seed, on both stores", async (t) => {
  const stores = new Set<string>();
  for (let seed = 1; stores.size < 2; seed += 1) {
    const traces: string[][] = [[], []];
    const results = [];
    for (const trace of traces) {
      results.push(await runRunnerWorld({ seed, print: (line) => trace.push(line) }));
    }
    t.strictSame(results[0], results[1]);
    t.equal(traces[0]?.join("\n") === traces[1]?.join("\n"), true, `the trace of seed ${seed}`);
    stores.add(results[0]?.store ?? "");
  }
});

testPlantedBugs(t, "runner");
