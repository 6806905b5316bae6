import t from "tap";
import { findByName, simulations } from "../../sim/simulations.ts";

/**
 * Runs simulation seeds as a test in this thread, since mutants are not applied in workers.
 * `SKEIN_MUTANTS_SEEDS` gives the count per simulation, as in `{"raft":40}`.
 */
const counts: Record<string, number> = JSON.parse(process.env["SKEIN_MUTANTS_SEEDS"] ?? "{}");
for (const [name, count] of Object.entries(counts)) {
  void t.test(`${count} seeds of ${name}`, async () => {
    for (let seed = 1; seed <= count; seed += 1) await findByName(simulations, name).run({ seed });
  });
}
