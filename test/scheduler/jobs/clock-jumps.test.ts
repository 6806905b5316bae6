import t from "tap";
import { ClockSkewCorrector } from "../../../src/scheduler/jobs/clock-skew.ts";
import { template } from "../../builders.ts";
import { FakeCluster, web } from "../fake-cluster.ts";
import { correct } from "../steps.ts";

const minuteMs = 60_000;
const yearMs = 365 * 86_400_000;

/** A job that is due every minute, after ten minutes with a correct clock. */
function scheduled() {
  let aheadMs = 0;
  const cluster = new FakeCluster(["n1"], {
    behaviourOf: () => "completes",
    leaderAheadMs: () => aheadMs,
  });
  cluster.now = Date.parse("2026-01-01T10:00:30Z");
  cluster.put({
    mode: { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 },
    schedule: { cron: "* * * * *", timezone: "UTC", overlap: "forbid", isSuspended: false },
    template: template({ restart: { condition: "none", delayMs: 0, windowMs: 0 } }),
  });
  const last = () => cluster.state.services.get(web)?.runs?.at(-1)?.number ?? 0;
  const countRuns = (ms: number, errorMs = 0) => {
    const before = last();
    aheadMs = errorMs;
    cluster.run(ms, undefined, 2_000);
    return last() - before;
  };
  countRuns(10 * minuteMs);
  return { cluster, countRuns };
}

t.test("a schedule continues after the leader's clock was a year ahead", async (t) => {
  const { cluster, countRuns } = scheduled();
  countRuns(6_000, yearMs);
  cluster.changeLeader();
  t.equal(countRuns(10 * minuteMs), 10);
});

t.test("a due time that ran early is not run again", async (t) => {
  const { countRuns } = scheduled();
  t.equal(countRuns(6_000, 8 * minuteMs), 1);
  t.equal(countRuns(10 * minuteMs), 9);
});

t.test("a leader whose clock is behind repeats no recorded run", async (t) => {
  t.equal(scheduled().countRuns(5 * minuteMs, -8 * minuteMs), 0);
});

t.test("a schedule continues after a node with a wrong clock resumed it", async (t) => {
  const { cluster, countRuns } = scheduled();
  for (const isSuspended of [true, false])
    cluster.submit({
      kind: "suspend_schedule",
      service: web,
      isSuspended,
      nowMs: cluster.now + yearMs,
    });
  t.equal(countRuns(10 * minuteMs), 10);
});

t.test("the planner sees no run or revision in the future", async (t) => {
  const { cluster } = scheduled();
  const wallMs = cluster.now - yearMs;
  const { state } = correct(new ClockSkewCorrector(), cluster, { wallMs, monotonicMs: 0 });
  t.equal(state.services.get(web)?.runs?.at(-1)?.endedAtMs, wallMs);
  t.equal(state.services.get(web)?.revisions?.at(-1)?.atMs, wallMs);
});

const hourMs = 60 * minuteMs;

/** A finished job with a time to live of an hour, under a leader whose clock can be set ahead. */
function finished(more: Parameters<FakeCluster["put"]>[0] = {}) {
  const clock = { aheadMs: 0 };
  const cluster = new FakeCluster(["n1"], {
    behaviourOf: () => "completes",
    leaderAheadMs: () => clock.aheadMs,
  });
  cluster.put({
    mode: { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 },
    batch: { ttlMs: hourMs },
    template: template({ restart: { condition: "none", delayMs: 0, windowMs: 0 } }),
    ...more,
  });
  cluster.run(3 * minuteMs, undefined, 2_000);
  return { cluster, clock };
}

t.test("a new leader whose clock is ahead measures a job's time to live itself", async (t) => {
  const { cluster, clock } = finished();
  clock.aheadMs = yearMs;
  cluster.changeLeader();
  cluster.run(50 * minuteMs, undefined, minuteMs);
  t.equal(cluster.state.services.get(web)?.runs?.at(-1)?.state, "succeeded");
  cluster.run(15 * minuteMs, undefined, minuteMs);
  t.equal(cluster.state.services.has(web), false);
});

t.test("a step of the clock expires no run of a schedule", async (t) => {
  const { cluster, clock } = finished({
    schedule: { cron: "* * * * *", timezone: "UTC", overlap: "forbid", isSuspended: false },
    batch: { ttlMs: hourMs, history: { succeeded: 10, failed: 1 } },
  });
  clock.aheadMs = yearMs;
  cluster.run(10_000, undefined, 2_000);
  const runs = cluster.state.services.get(web)?.runs ?? [];
  t.has(runs[0], { number: 1, state: "succeeded", isDeleted: undefined });
});
