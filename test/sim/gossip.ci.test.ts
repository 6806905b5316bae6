import t from "tap";
import { runGossipWorld } from "../../sim/gossip/world.ts";
import { importWithEdit } from "../../sim/planted-source.ts";
import { defaultThreads } from "../../sim/pool.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { freshSeed, perTier } from "../tier.ts";
import { testPlantedBugs } from "./planted-bugs.ts";

const knownSeeds = perTier({ gate: 3, full: 15 });
const freshSeeds = perTier({ gate: 3, full: 15 });

t.test("gossip's invariants hold in simulated runs, and all runs converge", async (t) => {
  const fresh = freshSeed();
  t.comment(`fresh seeds from ${fresh}: SIM_FROM=${fresh} repeats them`);
  for (const [first, count] of [[1, knownSeeds] as const, [fresh, freshSeeds] as const]) {
    const { failure, totals } = await runSeeds("gossip", first, {
      count,
      threads: defaultThreads(),
    });
    const replay = `npm run sim -- gossip --seed ${failure?.seed} --trace`;
    t.equal(failure?.why, undefined, `${count} seeds from ${first}; see a failure with: ${replay}`);
    const total = (name: string) => totals[name] ?? 0;
    t.ok(total("frames") > 500 * count && total("faults") > 3 * count, "faults were injected");
    t.ok(total("status changes") > 20 * count, "faults were detected");
  }
});

t.test("a gossip run is determined by its seed", async (t) => {
  const traces: string[][] = [[], []];
  for (const trace of traces) await runGossipWorld({ seed: 9, print: (line) => trace.push(line) });
  t.ok((traces[0]?.length ?? 0) > 100);
  t.equal(traces[0]?.join("\n") === traces[1]?.join("\n"), true);
});

testPlantedBugs(t, "gossip");

t.test("planting a bug fails if its text is not in the source", async (t) => {
  const url = new URL("../../sim/gossip/world.ts", import.meta.url);
  const edit = { file: "gossip/record-table.ts", find: "no such text", replace: "" };
  await t.rejects(importWithEdit(url, edit, /gossip/), /0 matches instead of one/);
});
