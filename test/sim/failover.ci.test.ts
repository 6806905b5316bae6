import t from "tap";
import { runFailoverSimulation } from "../../sim/cluster/failover.ts";
import { defaultThreads } from "../../sim/pool.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { notFull, perTier } from "../tier.ts";
import { testPlantedBugs } from "./planted-bugs.ts";

const count = perTier({ gate: 6, full: 50 });
const threads = defaultThreads();
const events = ["automatic failover", "isolated as leader", "diverged data kept"];
const rareEvents = ["manual failover", "manual move", "aborted failover"];

t.test("a replicated volume has one writer and current data on real Raft and gossip", async (t) => {
  const { failure, totals } = await runSeeds("failover", 1, { count, threads });
  const replay = `replay: npm run sim -- failover --seed ${failure?.seed} --trace`;
  t.equal(failure?.why, undefined, replay);
  for (const event of [...events, ...(notFull ? [] : rareEvents)])
    t.ok((totals[event] ?? 0) > 0, `${event}: ${totals[event]} times`);
});

t.test("a failover run is determined by its seed", async (t) => {
  const traces: string[][] = [[], []];
  for (const trace of traces) {
    // The names of engine volumes include a hash of the temporary data directory.
    const print = (line: string) => trace.push(line.replaceAll(/pool-[0-9a-f]{16}/g, ""));
    await runFailoverSimulation({ seed: 1, print });
  }
  t.ok((traces[0]?.length ?? 0) > 100);
  t.strictSame(traces[0], traces[1]);
});

testPlantedBugs(t, "failover");
