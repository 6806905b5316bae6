import assert from "node:assert/strict";
import t from "tap";
import { randomBelow, seededRandom, taskId } from "../../../src/lib/index.ts";
import { formatSpecDiff, type ScheduleSpec } from "../../../src/model/spec/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { ClusterState, JobRun } from "../../../src/model/state/index.ts";
import { plan } from "../../../src/scheduler/plan.ts";
import { serviceSpec, template } from "../../builders.ts";
import { FakeCluster, type FakeClusterOptions, web } from "../fake-cluster.ts";

const minuteMs = 60_000;
const restart = { condition: "none" as const, delayMs: 0, windowMs: 0 };
const mode = { kind: "replicated-job" as const, completions: 1, parallelism: 1, retries: 0 };

function scheduled(overrides: Partial<ScheduleSpec> = {}) {
  const schedule: ScheduleSpec = {
    cron: "* * * * *",
    timezone: "UTC",
    overlap: "forbid",
    isSuspended: false,
    ...overrides,
  };
  return { mode, schedule, template: template({ restart }) };
}

function clusterAt(text: string, options: FakeClusterOptions = {}): FakeCluster {
  const cluster = new FakeCluster(["n1", "n2"], { behaviourOf: () => "completes", ...options });
  cluster.now = Date.parse(text);
  return cluster;
}

function runs(cluster: { readonly state: ClusterState }): readonly JobRun[] {
  return cluster.state.services.get(web)?.runs ?? [];
}

function dueTimes(cluster: FakeCluster): readonly string[] {
  return runs(cluster).map(({ dueAtMs = 0 }) => new Date(dueAtMs).toISOString().slice(11, 16));
}

t.test("a schedule runs once at each due time, and not before the first", async (t) => {
  const cluster = clusterAt("2026-01-01T10:00:30Z");
  cluster.put(scheduled());
  cluster.run(25_000);
  t.strictSame(dueTimes(cluster), []);
  cluster.run(3 * minuteMs);
  t.strictSame(dueTimes(cluster), ["10:01", "10:02", "10:03"]);
  t.ok(runs(cluster).every(({ state }) => state === "succeeded"));
});

t.test("a schedule follows its time zone", async (t) => {
  const cluster = clusterAt("2026-07-01T00:58:30Z");
  cluster.put(scheduled({ cron: "0 3 * * *", timezone: "Europe/Berlin" }));
  cluster.run(3 * minuteMs);
  t.strictSame(dueTimes(cluster), ["01:00"]);
});

t.test("two leaders that plan the same due time start it once", async (t) => {
  const cluster = clusterAt("2026-01-01T10:00:30Z");
  cluster.put(scheduled());
  cluster.run(10_000);
  cluster.now = Date.parse("2026-01-01T10:01:00.100Z");
  let ids = 0;
  const planned = (now: number) => {
    const newTaskId = () => {
      ids += 1;
      return taskId(`x${ids}`);
    };
    const { command } = plan({
      state: cluster.state,
      observations: cluster.observations,
      now,
      newTaskId,
    });
    if (command === undefined) throw new Error("nothing was due");
    return command;
  };
  // The clock of the other leader is ahead, but the due time is the same.
  const [one, other] = [planned(cluster.now), planned(cluster.now + 20_000)];
  cluster.submit(one);
  const second = apply(cluster.state, cluster.state.index + 1, other);
  t.match(second.outcome, { kind: "rejected", code: "stale" });
  t.equal(runs(cluster).length, 1);
  t.equal(cluster.running().length, 1);
});

t.test("a leader that takes over with a clock behind does not repeat a due time", async (t) => {
  const cluster = clusterAt("2026-01-01T10:00:30Z");
  cluster.put(scheduled());
  cluster.run(35_000);
  t.strictSame(dueTimes(cluster), ["10:01"]);
  cluster.now -= 50_000;
  cluster.run(40_000);
  t.strictSame(dueTimes(cluster), ["10:01"]);
  cluster.run(70_000);
  t.strictSame(dueTimes(cluster), ["10:01", "10:02"]);
});

t.test(
  "after a leaderless gap, the last due time runs and the missed ones are counted",
  async (t) => {
    const cluster = clusterAt("2026-01-01T10:00:30Z");
    cluster.put(scheduled());
    cluster.run(5_000);
    cluster.now = Date.parse("2026-01-01T10:05:20Z");
    cluster.run(10_000);
    t.strictSame(dueTimes(cluster), ["10:05"]);
    t.match(runs(cluster)[0]?.message, /4 earlier due times were missed/);
  },
);

t.test("a run that is due while the previous one is active", async (t) => {
  const slow = { workMs: 90_000 };
  const states = (cluster: FakeCluster) => runs(cluster).map(({ state }) => state);

  t.test("is recorded as skipped (forbid)", async (t) => {
    const cluster = clusterAt("2026-01-01T10:00:30Z", slow);
    cluster.put(scheduled());
    cluster.run(3.2 * minuteMs);
    t.strictSame(states(cluster), ["succeeded", "skipped", "active"]);
  });

  t.test("is started as well (allow)", async (t) => {
    const cluster = clusterAt("2026-01-01T10:00:30Z", slow);
    cluster.put(scheduled({ overlap: "allow" }));
    cluster.run(1.8 * minuteMs);
    t.strictSame(states(cluster), ["active", "active"]);
    t.equal(cluster.running().length, 2);
  });

  t.test("stops the other one (replace)", async (t) => {
    const cluster = clusterAt("2026-01-01T10:00:30Z", slow);
    cluster.put(scheduled({ overlap: "replace" }));
    cluster.run(1.8 * minuteMs);
    t.strictSame(states(cluster), ["replaced", "active"]);
    t.equal(cluster.running().length, 1);
  });
});

t.test("a suspended schedule starts nothing and does not catch up afterwards", async (t) => {
  const cluster = clusterAt("2026-01-01T10:00:30Z");
  cluster.put(scheduled());
  const suspend = (isSuspended: boolean) =>
    cluster.submit({ kind: "suspend_schedule", service: web, isSuspended, nowMs: cluster.now });
  cluster.run(40_000);
  suspend(true);
  cluster.run(4 * minuteMs);
  t.strictSame(dueTimes(cluster), ["10:01"]);

  t.test("a manual trigger still works", async (t) => {
    cluster.submit({ kind: "trigger_job", service: web, nowMs: cluster.now });
    cluster.run(5_000);
    t.match(runs(cluster).at(-1), { trigger: "manual", state: "succeeded" });
  });

  suspend(false);
  cluster.run(minuteMs);
  t.strictSame(
    runs(cluster).map(({ trigger }) => trigger),
    ["schedule", "manual", "schedule"],
  );
});

t.test("a change from a node with a slow clock does not repeat a run", async (t) => {
  const cluster = clusterAt("2026-01-01T10:00:30Z");
  cluster.put(scheduled());
  cluster.run(40_000);
  const nowMs = cluster.now - 60 * minuteMs;
  for (const isSuspended of [true, false]) {
    cluster.submit({ kind: "suspend_schedule", service: web, isSuspended, nowMs });
  }
  cluster.run(10_000);
  t.strictSame(dueTimes(cluster), ["10:01"]);
  const specs = [serviceSpec(scheduled({ cron: "*/1 * * * *" }))];
  cluster.submit({ kind: "put_services", specs, nowMs });
  cluster.run(10_000);
  t.strictSame(dueTimes(cluster), ["10:01"]);
});

t.test("redeploying resumes a manually suspended schedule", async (t) => {
  const cluster = clusterAt("2026-01-01T10:00:30Z");
  cluster.put(scheduled());
  cluster.submit({ kind: "suspend_schedule", service: web, isSuspended: true, nowMs: cluster.now });
  cluster.run(2 * minuteMs);
  const suspended = cluster.state.services.get(web)?.spec;
  cluster.put(scheduled());
  const resumed = cluster.state.services.get(web)?.spec;
  assert(suspended && resumed);
  t.strictSame(formatSpecDiff(suspended, resumed), ["schedule is suspended true -> false"]);
  cluster.run(minuteMs);
  t.strictSame(dueTimes(cluster), ["10:03"]);
});

t.test("a changed schedule counts from now, and an unchanged one repeats nothing", async (t) => {
  const cluster = clusterAt("2026-01-01T10:00:30Z");
  cluster.put(scheduled());
  cluster.run(40_000);
  cluster.put({ ...scheduled(), labels: { team: "a" } });
  cluster.run(10_000);
  t.strictSame(dueTimes(cluster), ["10:01"], "nothing is repeated");
  cluster.put(scheduled({ cron: "*/5 * * * *" }));
  cluster.run(2 * minuteMs);
  t.strictSame(dueTimes(cluster), ["10:01"]);
});

for (const seed of [1, 2, 3, 4]) {
  t.test(
    `seed ${seed}: each due time runs exactly once across leaders with skewed clocks`,
    async (t) => {
      const random = seededRandom(seed);
      const cluster = clusterAt("2026-01-01T10:00:10Z");
      cluster.put(scheduled());
      const started = new Map<number, number>();
      const record = () => {
        for (const { dueAtMs } of runs(cluster)) {
          if (dueAtMs !== undefined) started.set(dueAtMs, 1);
        }
        const perDue = Map.groupBy(cluster.tasks(), ({ run }) => run);
        for (const [run, tasks] of perDue) {
          if (tasks.length > 1) t.fail(`run ${run} has ${tasks.length} tasks`);
        }
      };
      for (let minute = 0; minute < 20; minute += 1) {
        // A new leader, whose clock is up to 20 s off, starts planning after a gap.
        const skewMs = randomBelow(random, 40_000) - 20_000;
        const gapMs = randomBelow(random, 15_000);
        cluster.advance(gapMs);
        cluster.now += skewMs;
        cluster.run(minuteMs - gapMs, record);
        cluster.now -= skewMs;
      }
      const first = Date.parse("2026-01-01T10:01:00Z");
      const dues = [...started.keys()].sort((a, b) => a - b);
      t.strictSame(
        dues,
        dues.map((_, i) => first + i * minuteMs),
        "no due time is left out",
      );
      t.ok(dues.length >= 19);
      const numbers = runs(cluster).map(({ dueAtMs }) => dueAtMs);
      t.equal(new Set(numbers).size, numbers.length, "no due time is repeated");
    },
  );
}

const summarize = (cluster: FakeCluster) =>
  runs(cluster).map(({ state }, at) => `${dueTimes(cluster)[at]} ${state}`);

t.test("a job runs at each of its times, once, and without one only on request", async (t) => {
  const cluster = clusterAt("2026-01-01T10:00:30Z");
  cluster.put(scheduled({ cron: "" }));
  cluster.run(minuteMs);
  t.strictSame(runs(cluster), []);
  const more = [{ cron: "3,4 11 * * *", timezone: "Europe/Paris" }];
  cluster.put(scheduled({ cron: "*/2 * * * *", more, refusesManualRun: true }));
  cluster.run(4 * minuteMs);
  t.strictSame(dueTimes(cluster), ["10:02", "10:03", "10:04"]);
  const trigger = { kind: "trigger_job", service: web, nowMs: cluster.now } as const;
  t.match(apply(cluster.state, cluster.state.index + 1, trigger).outcome, {
    message: /manual: false/,
  });
});

t.test("a run that was missed is left out on request, but not one that has queued", async (t) => {
  const cluster = clusterAt("2026-01-01T10:00:30Z", { workMs: 7 * minuteMs });
  cluster.put(scheduled({ cron: "*/5 * * * *", queuesRun: true, skipsMissed: true }));
  cluster.now += 6 * minuteMs;
  cluster.run(11 * minuteMs);
  t.strictSame(summarize(cluster), ["10:05 skipped", "10:10 succeeded", "10:15 active"]);
});

for (const end of ["is cancelled", "misses its deadline"]) {
  t.test(`a run that ${end} fails, is stopped, and no longer blocks the next`, async (t) => {
    const cluster = clusterAt("2026-01-01T10:00:30Z", { behaviourOf: () => "serves" });
    const cancel = { kind: "cancel_runs", service: web, nowMs: cluster.now } as const;
    cluster.put({ ...scheduled(), ...(end !== "is cancelled" && { runDeadlineMs: 20_000 }) });
    t.throws(() => cluster.submit(cancel), /has no active run/);
    cluster.run(45_000);
    t.strictSame([summarize(cluster), cluster.running().length], [["10:01 active"], 1]);
    if (end === "is cancelled") cluster.submit(cancel);
    cluster.run(20_000);
    t.strictSame(cluster.running(), []);
    cluster.run(30_000);
    t.strictSame(summarize(cluster), ["10:01 failed", "10:02 active"]);
  });
}
