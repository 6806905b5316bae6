import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import t, { type Test } from "tap";
import { TestLocks } from "../../scripts/test-locks.ts";
import { planJobs } from "../../scripts/test-plan.ts";
import type { Tier } from "../../scripts/test-tiers.ts";

function setUp(t: Test) {
  const scope = randomUUID();
  const stopping = new AbortController();
  t.teardown(() => stopping.abort());
  const printed = Promise.withResolvers<string>();
  const locksOf = (tier: Tier) =>
    new TestLocks({ tier, scope, description: tier, print: printed.resolve });
  return { signal: stopping.signal, locksOf, firstLine: printed.promise };
}

function resultOf(file: string, failures: readonly string[] = []) {
  return { file, passed: 1, failures, skips: [], tookMs: 1 };
}

t.test("npm test starts beside a higher tier, for which another one waits", async (t) => {
  const { signal, locksOf, firstLine } = setUp(t);
  const release = await locksOf("full").acquireRun(signal);
  t.teardown(await locksOf("fast").acquireRun(signal));
  const ci = locksOf("ci").acquireRun(signal);
  t.equal(await Promise.race([firstLine, ci]), "waiting for another run: full …");
  release();
  t.teardown(await ci);
});

t.test("a higher tier stops the files that npm test wants, and ends them after it", async (t) => {
  const { signal, locksOf } = setUp(t);
  const [job] = planJobs(["test/x/a.test.ts", "test/x/b.test.ts"], "full");
  assert(job);
  const events: string[] = [];
  const hasStarted = Promise.withResolvers<void>();
  const outer = { signal, onResult: () => undefined };
  const full = locksOf("full").runJob(job, outer, async ({ files }, attempt) => {
    events.push(`full starts ${files.length}`);
    attempt.onResult(resultOf(files[0] ?? ""));
    hasStarted.resolve();
    if (files.length > 1) await once(attempt.signal, "abort");
    events.push("full stops");
  });
  await hasStarted.promise;

  const fast = locksOf("fast");
  const release = await fast.acquireRun(signal);
  await fast.runJob(job, outer, async () => void events.push("fast runs"));
  events.push("fast ends");
  release();
  await full;
  const expected = ["full starts 2", "full stops", "fast runs", "fast ends", "full starts 1"];
  t.strictSame(events, [...expected, "full stops"]);
});

t.test("a file that runs alone is repeated only if it has failed beside npm test", async (t) => {
  const { signal, locksOf, firstLine } = setUp(t);
  const file = "test/e2e/a.alone.test.ts";
  const [job] = planJobs([file], "full");
  assert(job);
  const reported: string[] = [];
  let attempts = 0;
  await locksOf("full").runJob(
    job,
    { signal, onResult: ({ failures }) => reported.push(...failures) },
    async (_job, { onResult }) => {
      attempts += 1;
      if (attempts === 1) {
        const release = await locksOf("fast").acquireRun(signal);
        t.match(await firstLine, /npm test runs beside/);
        release();
      }
      onResult(resultOf(file, [`attempt ${attempts}`]));
    },
  );
  t.strictSame(reported, ["attempt 2"]);
});
