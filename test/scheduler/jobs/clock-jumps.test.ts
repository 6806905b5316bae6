import t from "tap";
import { storageMinVersion } from "../../../src/model/state/fsm/cluster-version.ts";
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

t.test("before cluster version 7, a due time far in the future is not rewound", async (t) => {
  const { cluster, countRuns } = scheduled();
  cluster.state = { ...cluster.state, rules: storageMinVersion - 1 };
  countRuns(6_000, yearMs);
  t.equal(countRuns(2 * minuteMs), 0);
});

t.test("the planner sees no run or revision in the future", async (t) => {
  const { cluster } = scheduled();
  const wallMs = cluster.now - yearMs;
  const { state } = correct(new ClockSkewCorrector(), cluster, { wallMs, monotonicMs: 0 });
  t.equal(state.services.get(web)?.runs?.at(-1)?.endedAtMs, wallMs);
  t.equal(state.services.get(web)?.revisions?.at(-1)?.atMs, wallMs);
});
