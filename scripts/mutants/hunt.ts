// Runs test files against mutants to find out which ones they kill.

import { availableParallelism } from "node:os";
import { basename } from "node:path";
import { compileCache } from "../run.ts";
import { measureReach, type Reach } from "./reach.ts";
import type { Mutant } from "./sample.ts";
import { type Outcome, runTrial } from "./trial.ts";

export type Verdict = Outcome | "uncovered";

/** A file is slow if it takes this many times as long as the fastest, which is mostly startup. */
const slowFactor = 2.5;
const groupSize = 8;

/**
 * Fast files get one mutant at a time, and kill most. Slow files kill few of the rest, so they get
 * groups, which are bisected on failure. A mutant counts as killed only by a run in which it was
 * alone.
 */
export async function hunt(
  mutants: readonly Mutant[],
  files: readonly string[],
  onProgress: (text: string) => void,
): Promise<ReadonlyMap<Mutant, Verdict>> {
  const tests: Reach[] = [];
  await inParallel(files, async (file) => void tests.push(await measureReach(file, mutants)));
  tests.sort((a, b) => a.tookMs - b.tookMs);
  const slowMs = slowFactor * (tests[0]?.tookMs ?? 0);
  const verdicts = new Map<Mutant, Verdict>(mutants.map((mutant) => [mutant, "uncovered"]));

  async function judge(group: readonly Mutant[], by: readonly Reach[]): Promise<void> {
    const outcome = await tryOn(group, by);
    if (outcome === "passed" || group.length === 1) {
      for (const mutant of group) verdicts.set(mutant, outcome);
      return;
    }
    await judge(group.slice(0, group.length >> 1), by);
    await judge(group.slice(group.length >> 1), by);
  }

  const quick = tests.filter(({ tookMs }) => tookMs <= slowMs);
  if ((await tryOn([], quick)) !== "passed") {
    throw new Error(
      "The fast files fail in one process without any mutant, so every mutant would seem killed.",
    );
  }
  onProgress(`${mutants.length} mutants, ${quick.length} fast files`);
  await inParallel(mutants, async (mutant) => {
    const isItsOwn = ({ file }: Reach): number =>
      Number(basename(file, ".test.ts") === basename(mutant.file, ".ts"));
    const by = quick.filter((test) => test.mutants.has(mutant));
    by.sort((a, b) => isItsOwn(b) - isItsOwn(a));
    if (by.length > 0) await judge([mutant], by);
  });
  for (const test of tests.slice(quick.length)) {
    const left = mutants.filter((mutant) => !isFound(verdicts.get(mutant)));
    onProgress(`${left.length} left, ${test.file}`);
    const groups = groupsOf(left.filter((mutant) => test.mutants.has(mutant)));
    await inParallel(groups, (group) => judge(group, [test]));
  }
  return verdicts;
}

async function tryOn(group: readonly Mutant[], by: readonly Reach[]): Promise<Outcome> {
  return await runTrial(
    by.map(({ file }) => file),
    {
      env: { ...compileCache, SKEIN_MUTANTS: JSON.stringify(group) },
      limitMs: by.reduce((sum, { tookMs }) => sum + 2 * tookMs, 5_000),
    },
  );
}

export function isFound(verdict: Verdict | undefined): boolean {
  return verdict === "failed" || verdict === "hung";
}

/** Groups mutants so that no two in a group overlap. */
function groupsOf(mutants: readonly Mutant[]): readonly (readonly Mutant[])[] {
  const groups: Mutant[][] = [];
  for (const mutant of mutants) {
    const isApart = ({ file, start, end }: Mutant): boolean =>
      file !== mutant.file || end <= mutant.start || mutant.end <= start;
    const group = groups.find((each) => each.length < groupSize && each.every(isApart));
    if (group === undefined) groups.push([mutant]);
    else group.push(mutant);
  }
  return groups;
}

async function inParallel<Item>(
  items: readonly Item[],
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const queue = items.values();
  const worker = async (): Promise<void> => {
    for (const item of queue) await work(item);
  };
  await Promise.all(Array.from({ length: availableParallelism() }, worker));
}
