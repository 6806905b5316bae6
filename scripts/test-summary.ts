import type { TapTotals } from "./tap-lines.ts";
import type { FileTime } from "./test-failures.ts";
import { isDeferred } from "./test-plan.ts";
import type { Tier } from "./test-tiers.ts";

type Results = TapTotals & {
  readonly times: readonly FileTime[];
  readonly failedJobs: readonly string[];
};

const fastLimitSeconds = 10;
const slowestShown = 10;

function formatSlowFiles(times: readonly FileTime[], tier: Tier): readonly string[] {
  const sorted = times.toSorted(([, a], [, b]) => b - a);
  const [title, shown] =
    tier === "fast"
      ? [
          `files above ${fastLimitSeconds} s:`,
          sorted.filter(([, ms]) => ms > fastLimitSeconds * 1_000),
        ]
      : ["slowest files:", sorted.slice(0, slowestShown)];
  const rows = shown.map(([file, ms]) => `${(ms / 1_000).toFixed(1).padStart(7)} s  ${file}`);
  return rows.length === 0 ? [] : [title, ...rows];
}

/** The verdict and closing lines of a run. In the `ci` tier, a test that cannot run has failed. */
export function summarize(
  results: Results,
  tier: Tier,
): { readonly isOk: boolean; readonly lines: readonly string[] } {
  const unavailable = results.skips.filter((skip) => !isDeferred(skip));
  const skips = tier === "ci" ? results.skips.filter(isDeferred) : results.skips;
  const failures = [
    ...results.failures,
    // A process can crash after its last assertion has passed.
    ...results.failedJobs.filter(
      (job) => !results.failures.some((path) => path.split(" > ")[0] === job),
    ),
    ...(tier === "ci" ? unavailable.map((skip) => `cannot run: ${skip}`) : []),
  ];
  const deferred = results.skips.length - unavailable.length;
  const needsSetup = tier !== "fast" && unavailable.length > 0;
  return {
    isOk: failures.length === 0,
    lines: [
      ...formatSlowFiles(results.times, tier),
      ...skips.filter((skip) => !isDeferred(skip)).map((skip) => `skipped: ${skip}`),
      ...(deferred > 0 ? [`skipped: ${deferred} of higher tiers`] : []),
      ...failures.map((failure) => `failed: ${failure}`),
      ...(failures.length > 0 ? ["To repeat what failed, add --failed to this command."] : []),
      ...(needsSetup ? ["To list missing tools: npm run setup:test"] : []),
      `${results.passed} passed, ${failures.length} failed, ${skips.length} skipped`,
    ],
  };
}
