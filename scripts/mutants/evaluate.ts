// Runs test files against mutants to find out which ones they kill.

import { basename } from "node:path";
import { compileCache } from "../run.ts";
import { measureCoverage, type TestCoverage } from "./coverage.ts";
import { type Outcome, runUntilFailure } from "./run-tests.ts";
import type { Mutant } from "./sample.ts";

export type MutantResult = Outcome | "uncovered";

/** A file is slow if it takes this many times as long as the fastest, which is mostly startup. */
const slowFactor = 2.5;
const groupSize = 8;

/**
 * Fast files get one mutant at a time, and kill most. Slow files kill few of the rest, so they get
 * groups, which are bisected on failure. A mutant counts as killed only by a run in which it was
 * alone.
 */
export async function evaluateMutants(
  mutants: readonly Mutant[],
  files: readonly string[],
  { jobs, onProgress }: { readonly jobs: number; readonly onProgress: (text: string) => void },
): Promise<ReadonlyMap<Mutant, MutantResult>> {
  const tests: TestCoverage[] = [];
  await inParallel(
    files,
    jobs,
    async (file) => void tests.push(await measureCoverage(file, mutants)),
  );
  tests.sort((a, b) => a.tookMs - b.tookMs);
  const slowMs = slowFactor * (tests[0]?.tookMs ?? 0);
  const verdicts = new Map<Mutant, MutantResult>(mutants.map((mutant) => [mutant, "uncovered"]));

  async function bisect(group: readonly Mutant[], suites: readonly TestCoverage[]): Promise<void> {
    const outcome = await runWithMutants(group, suites);
    if (outcome === "passed" || group.length === 1) {
      for (const mutant of group) verdicts.set(mutant, outcome);
      return;
    }
    await bisect(group.slice(0, group.length >> 1), suites);
    await bisect(group.slice(group.length >> 1), suites);
  }

  const fast = tests.filter(({ tookMs }) => tookMs <= slowMs);
  const unmutated = await runWithMutants([], fast);
  if (unmutated !== "passed") {
    throw new Error(
      `The fast files ${unmutated} in one process without any mutant, so every mutant would seem killed.`,
    );
  }
  onProgress(`${mutants.length} mutants, ${fast.length} fast files`);
  await inParallel(mutants, jobs, async (mutant) => {
    const isUnitTest = ({ file }: TestCoverage): number =>
      Number(basename(file, ".test.ts") === basename(mutant.file, ".ts"));
    const suites = fast.filter((test) => test.mutants.has(mutant));
    suites.sort((a, b) => isUnitTest(b) - isUnitTest(a));
    if (suites.length > 0) await bisect([mutant], suites);
  });
  for (const test of tests.slice(fast.length)) {
    const left = mutants.filter((mutant) => !isKilled(verdicts.get(mutant)));
    onProgress(`${left.length} left, ${test.file}`);
    const groups = groupMutants(left.filter((mutant) => test.mutants.has(mutant)));
    await inParallel(groups, jobs, (group) => bisect(group, [test]));
  }
  return verdicts;
}

async function runWithMutants(
  group: readonly Mutant[],
  suites: readonly TestCoverage[],
): Promise<Outcome> {
  return await runUntilFailure(
    suites.map(({ file }) => file),
    {
      env: { ...compileCache, SKEIN_MUTANTS: JSON.stringify(group) },
      timeoutMs: suites.reduce((sum, { tookMs }) => sum + 2 * tookMs, 5_000),
    },
  );
}

export function isKilled(verdict: MutantResult | undefined): boolean {
  return verdict === "failed" || verdict === "hung";
}

/** Groups mutants so that no two in a group overlap. */
function groupMutants(mutants: readonly Mutant[]): readonly (readonly Mutant[])[] {
  const groups: Mutant[][] = [];
  for (const mutant of mutants) {
    const isDisjoint = ({ file, start, end }: Mutant): boolean =>
      file !== mutant.file || end <= mutant.start || mutant.end <= start;
    const group = groups.find((each) => each.length < groupSize && each.every(isDisjoint));
    if (group === undefined) groups.push([mutant]);
    else group.push(mutant);
  }
  return groups;
}

async function inParallel<Item>(
  items: readonly Item[],
  jobs: number,
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const queue = items.values();
  const worker = async (): Promise<void> => {
    for (const item of queue) await work(item);
  };
  await Promise.all(Array.from({ length: jobs }, worker));
}
