import t from "tap";
import { defaultThreads } from "../../sim/pool.ts";
import { commands, faults } from "../../sim/replication/actions.ts";
import { runReplicationWorld } from "../../sim/replication/world.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { notFull, perTier } from "../tier.ts";
import { testPlantedBugs } from "./planted-bugs.ts";

const count = perTier({ gate: 40, full: 1_000 });
const threads = defaultThreads();
const events = [
  ...["convert", "move", "failover"].map((kind) => `automatic ${kind}`),
  ...["move", "restore", "failover"].map((kind) => `manual ${kind}`),
  "diverged data kept",
];
const rareEvents = [
  ...Object.keys({ ...commands, ...faults }),
  ...["convert", "move", "restore", "failover"].map((kind) => `aborted ${kind}`),
  "manual unpool",
  "killed by the watchdog",
];

t.test("a replicated volume has one writer and current data in simulated runs", async (t) => {
  const { failure, totals } = await runSeeds("replication", 1, { count, threads });
  t.equal(
    failure?.why,
    undefined,
    `replay: npm run sim -- replication --seed ${failure?.seed} --trace`,
  );
  for (const event of [...events, ...(notFull ? [] : rareEvents)])
    t.ok((totals[event] ?? 0) >= count / 100, `${event}: ${totals[event]} times`);
});

t.test("a replication run is determined by its seed", async (t) => {
  const traces: string[][] = [[], []];
  for (const trace of traces) {
    // The names of engine volumes include a hash of the temporary data directory.
    const print = (line: string) => trace.push(line.replace(/pool-[0-9a-f]{16}/, ""));
    for (const seed of [1, 2]) await runReplicationWorld({ seed, print });
  }
  t.ok((traces[0]?.length ?? 0) > 100);
  t.strictSame(traces[0], traces[1]);
});

testPlantedBugs(t, "replication");
