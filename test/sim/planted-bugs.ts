import type { Test } from "tap";
import { findPlantedBugs } from "../../sim/find-planted-bugs.ts";
import { findUnpinnedBugs, readPinnedSeeds } from "../../sim/pinned-seeds.ts";
import { defaultThreads, runJobs } from "../../sim/pool.ts";
import { findByName, simulations } from "../../sim/simulations.ts";
import { notFull, notLong } from "../tier.ts";

/** Adds the cases that show a simulation to detect each of its planted bugs. */
export function testPlantedBugs(t: Test, name: string): void {
  const simulation = findByName(simulations, name);
  const threads = defaultThreads();

  t.test("each planted bug shows on its pinned seed", { skip: notFull ?? false }, async (t) => {
    const unpinned = await findUnpinnedBugs(simulation, { threads });
    const remedy = `no pinned seed shows it. Find one with: npm run sim -- ${name} --pin`;
    for (const bug of simulation.bugs) {
      if (unpinned.includes(bug)) t.fail(`${bug.name}: ${remedy}`);
      else t.pass(bug.name);
    }
  });

  // A seed that fails anyway would show every bug.
  t.test("the pinned seeds pass without a bug", { skip: notFull ?? false }, async (t) => {
    const seeds = new Set(Object.values(readPinnedSeeds()[name] ?? {}));
    await runJobs(
      seeds.values().map((first) => ({ simulation: name, first, count: 1 })),
      {
        threads,
        onResult: ({ job, failure }) => t.equal(failure?.why, undefined, `seed ${job.first}`),
      },
    );
  });

  t.test("a search finds each planted bug", { skip: notLong ?? false }, async (t) => {
    t.plan(simulation.bugs.length);
    await findPlantedBugs(simulation, {
      threads,
      onResult: ({ bug, failure }) => {
        t.ok(failure, `${bug.name} (${bug.section}), within ${bug.seeds} seeds`);
      },
    });
  });
}
