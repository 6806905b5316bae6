import { globSync, mkdtempDisposableSync, readFileSync } from "node:fs";
import type { Profiler } from "node:inspector";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runUntilFailure } from "./run-tests.ts";
import type { Mutant } from "./sample.ts";

/** A test file, its run time without mutants, and the mutants whose code it covers. */
export type TestCoverage = {
  readonly file: string;
  readonly tookMs: number;
  readonly mutants: ReadonlySet<Mutant>;
};

const timeoutMs = 300_000;

/**
 * Uses V8's coverage. Node.js replaces types with spaces, so its offsets match the source.
 * @throws if the file fails unmutated, since it would seem to kill every mutant.
 */
export async function measureCoverage(
  file: string,
  mutants: readonly Mutant[],
): Promise<TestCoverage> {
  using directory = mkdtempDisposableSync(join(tmpdir(), "skein-reach-"));
  const from = performance.now();
  const outcome = await runUntilFailure([file], {
    env: { NODE_V8_COVERAGE: directory.path },
    timeoutMs,
  });
  const tookMs = performance.now() - from;
  if (outcome !== "passed") throw new Error(`${file} ${outcome} without any mutant; fix it first`);
  const scripts = globSync(join(directory.path, "*.json")).flatMap(
    (report): Profiler.ScriptCoverage[] => JSON.parse(readFileSync(report, "utf8")).result,
  );
  const covered = mutants.filter((mutant) => scripts.some((script) => covers(script, mutant)));
  return { file, tookMs, mutants: new Set(covered) };
}

function covers({ url, functions }: Profiler.ScriptCoverage, mutant: Mutant): boolean {
  if (!url.endsWith(`/${mutant.file}`)) return false;
  // Turning off a guard changes nothing for a test that never takes its exit.
  const start = mutant.exitOffset ?? mutant.start;
  const end = mutant.exitOffset === undefined ? mutant.end : start + 1;
  const [innermost] = functions
    .flatMap(({ ranges }) => ranges)
    .filter(({ startOffset, endOffset }) => startOffset <= start && end <= endOffset)
    .sort((a, b) => a.endOffset - a.startOffset - (b.endOffset - b.startOffset));
  return innermost === undefined || innermost.count > 0;
}
