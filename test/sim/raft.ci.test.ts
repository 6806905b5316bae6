import t from "tap";
import { defaultThreads } from "../../sim/pool.ts";
import { harmlessVariants } from "../../sim/raft/planted-bugs.ts";
import { runRaftWorld } from "../../sim/raft/world.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { freshSeed, perTier } from "../tier.ts";
import { testPlantedBugs } from "./planted-bugs.ts";

/**
 * Seeds that found bugs. 537: a segment's directory entry was not durable. 2066517058: a simulated
 * follower replicated too slowly to catch up with large entries.
 */
const regressionSeeds = [537, 2_066_517_058];
const knownSeeds = perTier({ gate: 40, full: 150 });
const freshSeeds = perTier({ gate: 40, full: 850 });
const variantSeeds = perTier({ gate: 5, full: 50 });

t.test("Raft's safety properties hold in simulated runs, and all runs recover", async (t) => {
  const fresh = freshSeed();
  t.comment(`fresh seeds from ${fresh}: SIM_FROM=${fresh} repeats them`);
  for (const [first, count] of [
    ...regressionSeeds.map((seed) => [seed, 1] as const),
    [1, knownSeeds] as const,
    [fresh, freshSeeds] as const,
  ]) {
    const { failure, totals } = await runSeeds("raft", first, { count, threads: defaultThreads() });
    const replay = `npm run sim -- --seed ${failure?.seed} --trace`;
    t.equal(failure, undefined, `${count} seeds from ${first}; see a failure with: ${replay}`);
    t.equal(totals["histories undecided"], 0, "every history was decided");
    if (count < knownSeeds) continue;
    const total = (name: string) => totals[name] ?? 0;
    t.ok(
      total("entries committed") > 20 * count && total("runs on log files") > 0,
      "entries were committed, also on the file store",
    );
    t.ok(
      total("writes acknowledged") > 5 * count && total("reads served") > 5 * count,
      "client calls completed",
    );
  }
});

t.test("a Raft run is determined by its seed, on both stores", async (t) => {
  const stores = new Set<string>();
  for (let seed = 1; stores.size < 2; seed += 1) {
    const traces: string[][] = [[], []];
    const results = [];
    for (const trace of traces) {
      results.push(await runRaftWorld({ seed, print: (line) => trace.push(line) }));
    }
    t.strictSame(results[0], results[1]);
    t.equal(traces[0]?.join("\n") === traces[1]?.join("\n"), true, `the trace of seed ${seed}`);
    stores.add(results[0]?.store ?? "");
  }
});

for (const variant of harmlessVariants) {
  t.test(`a node that ${variant.name} (${variant.section}) is safe`, async (t) => {
    for (let seed = 1; seed <= variantSeeds; seed += 1) {
      await t.resolves(runRaftWorld({ seed, bug: variant }), `seed ${seed}`);
    }
  });
}

testPlantedBugs(t, "raft");
