import { pluralize } from "../src/lib/index.ts";
import type { FileResult } from "./test-jobs.ts";
import { isDeferred } from "./test-plan.ts";
import { hasFailed, nameOf, type RecordedResult, selectLatest } from "./test-record.ts";
import type { Tier } from "./test-tiers.ts";

const fastLimitSeconds = 10;
const slowestShown = 10;

/** In the `ci` tier, a test that cannot run has failed. */
export function judgeSkips(result: FileResult, tier: Tier): FileResult {
  if (tier !== "ci") return result;
  const unavailable = result.skips.filter((skip) => !isDeferred(skip));
  return {
    ...result,
    skips: result.skips.filter(isDeferred),
    failures: [...result.failures, ...unavailable.map((skip) => `cannot run: ${skip}`)],
  };
}

function formatSlowFiles(results: readonly RecordedResult[], tier: Tier): readonly string[] {
  const sorted = results.toSorted((a, b) => b.tookMs - a.tookMs);
  const [title, shown] =
    tier === "fast"
      ? [
          `files above ${fastLimitSeconds} s:`,
          sorted.filter(({ tookMs }) => tookMs > fastLimitSeconds * 1_000),
        ]
      : ["slowest files:", sorted.slice(0, slowestShown)];
  const rows = shown.map(
    (result) => `${(result.tookMs / 1_000).toFixed(1).padStart(7)} s  ${nameOf(result)}`,
  );
  return rows.length === 0 ? [] : [title, ...rows];
}

/** Says which code the results come from. */
export function formatRevisions(results: readonly RecordedResult[]): readonly string[] {
  const groups = [...Map.groupBy(results, ({ revision }) => revision)];
  return [
    ...groups.map(([revision, own]) => `${pluralize(own.length, "file")} ran on ${revision}`),
    ...(groups.length > 1 ? ["The code has changed during this run."] : []),
  ];
}

/** The verdict and closing lines of a run, from all its results in their order. */
export function summarize(
  history: readonly RecordedResult[],
  { tier, tookMs }: { readonly tier: Tier; readonly tookMs: number },
): { readonly isOk: boolean; readonly lines: readonly string[] } {
  const results = selectLatest(history);
  const passed = results.reduce((sum, result) => sum + result.passed, 0);
  const failures = results.flatMap((result) =>
    result.failures.map((failure) => `${nameOf(result)} > ${failure}`),
  );
  const onceFailed = new Set(history.filter(hasFailed).map(nameOf));
  const recovered = results.filter((each) => !hasFailed(each) && onceFailed.has(nameOf(each)));
  const skips = results.flatMap((result) => result.skips);
  const unavailable = skips.filter((skip) => !isDeferred(skip));
  const deferred = skips.length - unavailable.length;
  const needsSetup = unavailable.length > 0 || failures.some((each) => /> cannot run: /.test(each));
  return {
    isOk: failures.length === 0,
    lines: [
      ...formatSlowFiles(results, tier),
      ...unavailable.map((skip) => `skipped: ${skip}`),
      ...(deferred > 0 ? [`skipped: ${deferred} of higher tiers`] : []),
      ...recovered.map((result) => `passed only when repeated: ${nameOf(result)}`),
      ...failures.map((failure) => `failed: ${failure}`),
      ...(failures.length > 0 ? ["To repeat what failed, add --failed to this command."] : []),
      ...(tier !== "fast" && needsSetup ? ["To list missing tools: npm run setup:test"] : []),
      ...formatRevisions(results),
      `The run took ${(tookMs / 60_000).toFixed(1)} min.`,
      `${passed} passed, ${failures.length} failed, ${skips.length} skipped`,
    ],
  };
}
