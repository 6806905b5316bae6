// Keeps one seed that shows each planted bug, so that a test need not search for it.

import { readFileSync, writeFileSync } from "node:fs";
import { type BugSearch, findPlantedBugs } from "./find-planted-bugs.ts";
import type { PlantedBug, Simulation } from "./simulations.ts";

/** Seeds by the name of their bug. */
type Seeds = Readonly<Record<string, number>>;

type PinOptions = {
  readonly threads: number;
  /** The table of all simulations' seeds. */
  readonly file?: URL;
};

const committedFile = new URL("./pinned-seeds.json", import.meta.url);

/** The pinned seeds, by the name of their simulation. */
export function readPinnedSeeds(file = committedFile): Readonly<Record<string, Seeds>> {
  return JSON.parse(readFileSync(file, "utf8"));
}

/** Runs each bug on its pinned seed. Returns those that it does not show, or that have none. */
export async function findUnpinnedBugs(
  simulation: Simulation,
  { threads, file }: PinOptions,
): Promise<readonly PlantedBug[]> {
  const seeds = readPinnedSeeds(file)[simulation.name] ?? {};
  const shown = new Set<PlantedBug>();
  await findPlantedBugs(
    { ...simulation, bugs: simulation.bugs.filter(({ name }) => name in seeds) },
    {
      threads,
      seedsOf: ({ name }) => ({ first: seeds[name] ?? 0, count: 1 }),
      onResult: ({ bug, failure }) => {
        if (failure !== undefined) shown.add(bug);
      },
    },
  );
  return simulation.bugs.filter((bug) => !shown.has(bug));
}

/** Searches for each bug that needs a new seed, and saves that seed as soon as it is found. */
export async function pinSeeds(
  simulation: Simulation,
  options: PinOptions & { onResult(search: BugSearch): void },
): Promise<void> {
  const { threads, file = committedFile, onResult } = options;
  // This drops the seeds of bugs that no longer exist.
  saveSeeds(simulation, {}, file);
  await findPlantedBugs(
    { ...simulation, bugs: await findUnpinnedBugs(simulation, options) },
    {
      threads,
      onResult: ({ bug, failure }) => {
        if (failure !== undefined) saveSeeds(simulation, { [bug.name]: failure.seed }, file);
        onResult({ bug, failure });
      },
    },
  );
}

function saveSeeds({ name, bugs }: Simulation, found: Seeds, file: URL): void {
  const table = readPinnedSeeds(file);
  const seeds = { ...table[name], ...found };
  const ordered = Object.fromEntries(bugs.map((bug) => [bug.name, seeds[bug.name]]));
  writeFileSync(file, `${JSON.stringify({ ...table, [name]: ordered }, undefined, 2)}\n`);
}
