import t from "tap";
import { type BugSearch, findPlantedBugs } from "../../sim/planted.ts";
import { defaultThreads } from "../../sim/pool.ts";
import { plantedRingBugs } from "../../sim/ring/planted-bugs.ts";
import { runRingWorld } from "../../sim/ring/world.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { notFull, perTier } from "../tier.ts";

/**
 * Seeds that found something once: 72012 an update that overtook another during a drain, 74184 one
 * that was paused while its tasks were up for a moment, 74347 a service that shrank amid an update,
 * 200430 a start that went on while the engine did not answer, 200495 a machine that came back cut
 * off and started a fenced task.
 */
const regressionSeeds = [72_012, 74_184, 74_347, 200_430, 200_495];
/**
 * The same in every run: what a fresh seed finds is mostly older than the change under test.
 * `npm run sim -- ring --seeds N --from random` looks for more.
 */
const usualSeeds = perTier({ gate: 4, full: 16 });
/** A bug that takes more is looked for by `npm run sim -- ring --planted` only. */
const maxSeedsHere = 20;

t.test("the whole ring keeps its promises in simulated runs, and all of them heal", async (t) => {
  for (const [first, count] of [
    ...regressionSeeds.map((seed) => [seed, 1] as const),
    [100, usualSeeds] as const,
  ]) {
    const { failure, totals } = await runSeeds("ring", first, { count, threads: defaultThreads() });
    const replay = `npm run sim -- ring --seed ${failure?.seed} --trace`;
    t.equal(failure?.why, undefined, `${count} seeds from ${first}; see a failure with: ${replay}`);
    if (count < usualSeeds) continue;
    const total = (name: string) => totals[name] ?? 0;
    t.ok(total("containers started") > 5 * count && total("faults") > 2 * count, "it was hard");
    t.ok(total("entries agreed") > 20 * count && total("acts of users") > 2 * count, "and busy");
    // Upgrades are too rare for the few seeds of the gate.
    if (notFull !== undefined) continue;
    t.ok(total("ends of the range") > 0 && total("upgrades") > 0, "some clusters were old");
  }
});

t.test("a run follows from its seed alone", async (t) => {
  const stories: string[][] = [[], []];
  for (const story of stories) await runRingWorld({ seed: 7, print: (line) => story.push(line) });
  t.ok((stories[0]?.length ?? 0) > 100);
  t.equal(stories[0]?.join("\n") === stories[1]?.join("\n"), true);
});

t.test("the simulator finds", { skip: notFull ?? false }, async (t) => {
  const bugs = plantedRingBugs.filter(({ seeds }) => seeds <= maxSeedsHere);
  t.ok(plantedRingBugs.length >= 20 && bugs.length >= 8, `${bugs.length} here`);
  const searches: BugSearch[] = [];
  await findPlantedBugs(
    { name: "ring", bugs },
    { threads: defaultThreads(), onResult: (search) => searches.push(search) },
  );
  for (const { bug, failure } of searches) {
    const found = `a ring that ${bug.name} (${bug.section}) within ${bug.seeds} seeds`;
    t.ok(failure !== undefined, `${found}, at ${failure?.seed}`);
  }
  t.equal(searches.length, bugs.length);
});
