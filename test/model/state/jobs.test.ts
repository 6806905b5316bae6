import t from "tap";
import type { ScheduleSpec } from "../../../src/model/spec/index.ts";
import {
  type Command,
  countResults,
  type JobRun,
  type RunChange,
} from "../../../src/model/state/index.ts";
import { applyRunChange } from "../../../src/model/state/job-run.ts";
import { template, updateTasks } from "../../builders.ts";
import { describeOutcome, endRelease, put, stateAfter, web, webAfter } from "./states.ts";

const mode = { kind: "replicated-job", completions: 2, parallelism: 1, retries: 0 } as const;
const job = put({ mode });
const trigger: Command = { kind: "trigger_job", service: web, nowMs: 9 };

function scheduled(other: Partial<ScheduleSpec> = {}, nowMs = 5, completions = 2): Command {
  const defaults = {
    cron: "* * * * *",
    timezone: "UTC",
    overlap: "forbid",
    isSuspended: false,
  } as const;
  return put({ mode: { ...mode, completions }, schedule: { ...defaults, ...other } }, nowMs);
}

function run(number: number, other: Partial<JobRun> = {}): JobRun {
  return {
    number,
    trigger: "manual",
    revision: 1,
    startedAtMs: 9,
    state: "active",
    message: "",
    ...other,
  };
}

const start = (number: number, other: Partial<JobRun> = {}): RunChange => ({
  kind: "start",
  run: run(number, other),
});
const end = (number: number) =>
  ({ kind: "end", number, state: "failed", atMs: 20, message: "" }) as const;
const plan = (...changes: readonly RunChange[]) =>
  updateTasks({ runs: changes.map((change) => ({ service: web, change })) });
const suspend = (isSuspended: boolean, nowMs: number): Command => ({
  kind: "suspend_schedule",
  service: web,
  isSuspended,
  nowMs,
});

t.test("triggering a job starts a run with the next number", async (t) => {
  t.strictSame(webAfter(job, trigger), { ...webAfter(job), runs: [run(1)] });
  t.strictSame(webAfter(job, plan(start(7), end(7)), trigger).runs?.at(-1), run(8));
});

t.test("a job rollback skips revisions whose run failed", async (t) => {
  const putJob = (image: string) => put({ mode, template: template({ image }) });
  const rollBack: Command = { kind: "roll_back_service", service: web, nowMs: 30 };
  const imageAfter = (...runs: readonly RunChange[]) =>
    webAfter(
      putJob("v1"),
      plan(start(1), { ...end(1), state: "succeeded" }),
      putJob("v2"),
      plan(...runs),
      putJob("v3"),
      rollBack,
    ).spec.template.image;
  const second = start(2, { revision: 2 });
  t.equal(imageAfter(second, end(2)), "v1");
  t.equal(imageAfter(second, { ...end(2), state: "succeeded" }), "v2");
});

t.test(
  "triggering during an active run is accepted only if the schedule allows overlap",
  async (t) => {
    const refusal =
      "conflict: Run 1 of shop/web is still active. To end it: skein job cancel shop/web";
    t.equal(describeOutcome(stateAfter(job, trigger), trigger), refusal);
    t.equal(
      describeOutcome(stateAfter(scheduled({ overlap: "replace" }), trigger), trigger),
      refusal,
    );
    t.strictSame(webAfter(scheduled({ overlap: "allow" }), trigger, trigger).runs, [
      run(1),
      run(2),
    ]);
  },
);

t.test("trigger requires a job, and suspend requires a schedule", async (t) => {
  for (const command of [trigger, suspend(true, 9)]) {
    t.equal(
      describeOutcome(stateAfter(), command),
      "not_found: Service shop/web not found. See: skein ls",
    );
  }
  t.match(describeOutcome(stateAfter(put()), trigger), /^invalid: .*, not a job/);
  t.match(describeOutcome(stateAfter(job), suspend(true, 9)), /^invalid: .* has no schedule/);
});

t.test("resuming a schedule skips the runs missed while it was suspended", async (t) => {
  const before = webAfter(scheduled());
  t.strictSame(webAfter(scheduled(), suspend(false, 9)), before, "it was not suspended");
  t.strictSame(webAfter(scheduled(), suspend(true, 9), suspend(false, 90)), {
    ...before,
    version: 4,
    updatedAtMs: 90,
    dueAfterMs: 90,
  });
});

t.test("due times count from the last change to the schedule's timing", async (t) => {
  for (const [change, dueAfterMs] of [
    [{ overlap: "allow" }, 5],
    [{ cron: "0 * * * *" }, 50],
    [{ timezone: "Asia/Tokyo" }, 50],
    [{ isSuspended: true }, 50],
  ] as const) {
    t.equal(
      webAfter(scheduled(), scheduled(change, 50)).dueAfterMs,
      dueAfterMs,
      JSON.stringify(change),
    );
  }
  t.equal(webAfter(job, scheduled({}, 50)).dueAfterMs, 50, "a first schedule");
});

t.test("a proposer's slow clock does not make a past run due again", async (t) => {
  const ran = [scheduled(), plan(start(1, { dueAtMs: 60 }), start(2))];
  t.equal(webAfter(...ran).dueAfterMs, 60);
  t.equal(webAfter(...ran, suspend(true, 50)).dueAfterMs, 60);
  t.equal(webAfter(...ran, scheduled({ cron: "0 * * * *" }, 50)).dueAfterMs, 60);
});

t.test("a run number or due time starts at most one run, whichever leader plans it", async (t) => {
  const stale = "stale: The job run has already been started.";
  const state = stateAfter(scheduled(), plan(start(1), start(3)));
  t.strictSame(
    [start(2), start(3), start(4), start(4, { dueAtMs: 5 }), start(4, { dueAtMs: 6 })].map(
      (change) => describeOutcome(state, plan(change)),
    ),
    [stale, stale, "accepted", stale, "accepted"],
  );
  const runs = [run(1, { dueAtMs: 60 })];
  t.equal(applyRunChange(runs, start(2, { dueAtMs: 60 })), undefined);
  t.equal(applyRunChange(runs, start(2, { dueAtMs: 61 }))?.length, 2);
});

t.test("a run change for a removed job is ignored", async (t) => {
  t.equal(describeOutcome(stateAfter(), plan(start(1))), "accepted");
});

t.test("a run ends only once, and keeps its message unless given a new one", async (t) => {
  const started = plan(start(1, { message: "late" }), start(2, { message: "late" }), start(3));
  const details = { message: "exit code 1", counts: { succeeded: 1, failed: 2 } };
  const ended = plan(end(1), { ...end(2), ...details }, { ...end(1), state: "succeeded" });
  t.strictSame(webAfter(job, started, ended).runs, [
    run(1, { state: "failed", endedAtMs: 20, message: "late" }),
    run(2, { state: "failed", endedAtMs: 20, ...details }),
    run(3),
  ]);
});

t.test("the history keeps the last 20 finished runs and all active ones", async (t) => {
  const numbers = Array.from({ length: 25 }, (_, i) => i + 1);
  const changes = numbers.map((n) =>
    start(n, { state: n === 1 || n === 10 ? "active" : "skipped" }),
  );
  t.strictSame(
    webAfter(job, plan(...changes)).runs?.map(({ number }) => number),
    [1, ...numbers.slice(4)],
  );
});

t.test("changing completions creates a revision only for a finished job", async (t) => {
  const more = put({ mode: { ...mode, completions: 3 } });
  const ended = plan(start(1), end(1));
  t.equal(webAfter(job, ended, more).revision, 2);
  for (const [name, commands] of Object.entries({
    "it never ran": [job, more],
    "a run is active": [job, ended, trigger, more],
    "the same number": [job, ended, put({ mode: { ...mode, retries: 1 } })],
    "it has a schedule": [job, ended, scheduled({}, 5, 3)],
    "it is no longer a job": [job, ended, put()],
    "it ran on every node": [put({ mode: { kind: "global-job", retries: 0 } }), ended, more],
  })) {
    t.equal(webAfter(...commands).revision, 1, name);
  }
});

t.test("the template of a run is kept until the run ends", async (t) => {
  // A revision of a scheduled job is a rollback target without a run, so these displace the first.
  const schedule = {
    cron: "@daily",
    timezone: "UTC",
    overlap: "forbid",
    isSuspended: false,
  } as const;
  const updates = [..."abcdefg"].map((image) =>
    put({ mode, schedule, template: template({ image }) }),
  );
  t.equal(webAfter(job, trigger, ...updates, endRelease).templates.has(1), true);
  t.equal(webAfter(job, trigger, ...updates, endRelease, plan(end(1))).templates.has(1), false);
});

t.test("countResults counts only the run's own finished tasks", async (t) => {
  const good = { run: 1, result: { outcome: "succeeded", message: "", atMs: 0 } } as const;
  const bad = { run: 1, result: { ...good.result, outcome: "failed" } } as const;
  t.strictSame(countResults(run(1), [good, bad, good, { run: 1 }, { ...good, run: 2 }]), {
    succeeded: 2,
    failed: 1,
  });
});
