import t from "tap";
import { taskId } from "../../../src/lib/index.ts";
import type { TaskFailure } from "../../../src/model/reasons/schemas.ts";
import type { StopCause } from "../../../src/model/reasons/stop-cause.ts";
import { decodeCommand, encodeCommand } from "../../../src/model/state/fsm/command-codec.ts";
import type { JobRun, Task } from "../../../src/model/state/index.ts";
import {
  hasLeftVolumes,
  recordResultFailure,
  recordRunFailure,
  recordStop,
  resultFailureOf,
  runFailureOf,
  type StopOptions,
  stopCodeOf,
  stopFailureOf,
} from "../../../src/model/state/stored-reasons.ts";
import { applyAll, clusterOf, serviceSpec, task, updateTasks } from "../../builders.ts";

const exited: TaskFailure = {
  reason: "exited",
  message: "The container exited (exit code 3).",
  details: { exitCode: 3 },
};

function stoppedWith(cause: StopCause, options?: StopOptions): Task {
  const { reason, record } = recordStop(cause, options);
  return task({ desired: "stopped", stopReason: reason, ...(record && { stopRecord: record }) });
}

type Row = readonly [fields: object, sentence: string];

const successorNode = "n2";
const replaces = "; a new task on n2 replaces it.";
const stopsFirst = "; it stops before another one starts.";
const unmet = "Its node does not meet the constraints any more";

/** What release 0.4 stores, for the codes that decisions depend on. */
const decisiveSentences = {
  failed: [[{}, `Failed: ${exited.message}`]],
  not_started: [[{ node: "n1" }, `Failed: it could not be started on n1: ${exited.message}`]],
  withdrawn: [[{}, `Withdrawn, because its revision could not start: ${exited.message}`]],
  stopped_for_update: [[{ revision: 2 }, "Stopped first, to be updated to revision 2."]],
  stopped_for_dependency: [
    [{}, "Stopped, to start anew after a service that it depends on was updated."],
  ],
  replaced: [
    [{ revision: 2 }, "Replaced by revision 2."],
    [{ revision: 2, hadNoTraffic: true }, "Replaced by revision 2 before it got traffic."],
  ],
  abandoned: [[{}, "Its node was down for too long."]],
  preempted: [
    [
      { preemptor: "shop/db.1", preemptorPriority: 1, priority: -1 },
      "Preempted by shop/db.1 (priority 1 > -1).",
    ],
  ],
  volume_locked: [[{ purpose: "copied" }, "Stopped while its volume is being copied."]],
  scaled_down: [
    [{ replicas: 1 }, "Scaled down to 1 replica."],
    [{ replicas: 0 }, "Scaled down to 0 replicas."],
  ],
  never_ready: [[{}, "Scaled down before it became ready."]],
  deleted: [[{}, "Deleted on request."]],
  evicted: [[{}, "Evicted on request."]],
} as const;

/** The codes that existed below cluster version 9, when a record had only the sentence. */
const sentences: Readonly<Partial<Record<StopCause["code"], readonly Row[]>>> = {
  ...decisiveSentences,
  updated: [[{ revision: 2, successorNode }, `Updated to revision 2${replaces}`]],
  dependency_updated: [[{ successorNode }, `A service that it depends on was updated${replaces}`]],
  node_lost: [
    [{}, "Its node was lost."],
    [{ successorNode }, `Its node was lost${replaces}`],
  ],
  engine_lost: [[{}, "Its node's container engine was lost."]],
  node_draining: [
    [{}, "Its node is draining."],
    [{ successorNode }, `Its node is draining${replaces}`],
    [{ isFenced: true }, `Its node is draining${stopsFirst}`],
  ],
  constraint_unmet: [
    [{}, `${unmet}.`],
    [{ isFenced: true }, `${unmet}${stopsFirst}`],
  ],
  node_ineligible: [[{}, "Its node is draining or does not meet the constraints any more."]],
  rebalanced: [[{ successorNode }, `Rebalanced${replaces}`]],
  move_cancelled: [
    [{ problem: "failing" }, "The move was cancelled: the new task is unhealthy or keeps exiting."],
    [{ problem: "late" }, "The move was cancelled: the new task did not become ready in time."],
    [{ problem: "full" }, "The move was cancelled: the new task no longer fits on its node."],
  ],
  data_elsewhere: [[{}, "Its data is not on its node."]],
  duplicate: [[{}, "Another task does the same work."]],
  service_stopped: [[{}, "The service was stopped."]],
  service_removed: [[{}, "The service was removed."]],
  became_job: [[{}, "The service became a job."]],
  left_job: [[{}, "The service is no job any more."]],
  slot_completed: [[{ node: "n1" }, "The task on n1 has done its work."]],
  run_succeeded: [[{ run: 4 }, "Run 4 of the job has succeeded."]],
  run_failed: [[{ run: 4 }, "Run 4 of the job has failed."]],
  run_over: [[{ run: 4 }, "Run 4 of the job is over."]],
  run_expired: [[{ keptRuns: 5 }, "The last 5 runs are kept."]],
  run_deleted: [[{}, "The run was deleted."]],
  job_suspended: [[{}, "The job is suspended."]],
};

const stops = Object.entries(sentences).flatMap(([code, rows]) =>
  rows.map(([fields, sentence]) => ({
    cause: { code, ...fields } as StopCause,
    failure: sentence.endsWith(exited.message) ? exited : undefined,
    sentence,
  })),
);

t.test("a stop that has only a sentence is understood", async (t) => {
  for (const { cause, failure, sentence } of stops) {
    for (const leavesVolumes of [false, true]) {
      const stopReason = leavesVolumes ? `${sentence} Its volumes wait on its node.` : sentence;
      const stopped = task({ desired: "stopped", stopReason });
      t.equal(
        stopCodeOf(stopped),
        cause.code in decisiveSentences ? cause.code : undefined,
        sentence,
      );
      t.strictSame(stopFailureOf(stopped), failure, sentence);
      t.equal(hasLeftVolumes(stopped), leavesVolumes, sentence);
    }
  }
  const stopReason = "Its node became unavailable during a rollout.";
  t.equal(stopCodeOf(task({ desired: "stopped", stopReason })), "displaced", "from release 0.3");
});

t.test("a stop with a record keeps its sentence, which no reader looks at", async (t) => {
  const misleading = "Failed: Stopped here: for no reason. Its volumes wait on its node.";
  for (const { cause, failure, sentence } of stops) {
    const stopped = stoppedWith(cause, { failure });
    t.equal(stopped.stopReason, sentence);
    const reworded = { ...stopped, stopReason: misleading };
    t.equal(stopCodeOf(reworded), cause.code);
    t.strictSame(stopFailureOf(reworded), failure, cause.code);
    t.equal(hasLeftVolumes(reworded), false, cause.code);
  }
});

t.test("every stop survives the log", async (t) => {
  const stop = stops.map(({ cause, failure }) => ({
    id: taskId("t1"),
    ...recordStop(cause, { failure, leavesVolumes: true }),
  }));
  const command = updateTasks({ stop });
  t.strictSame(decodeCommand(encodeCommand(command)), command);
});

t.test("a stop limits the texts of its failure to 500 characters", async (t) => {
  const long = "x".repeat(600);
  const failure = { ...exited, reason: "unknown", message: long, output: long } as const;
  const stopped = stoppedWith({ code: "failed" }, { failure });
  t.equal(stopped.stopReason, "Failed: ".padEnd(500, "x"));
  t.equal(stopFailureOf(stopped)?.message.length, 500);
  t.equal(stopFailureOf(stopped)?.output?.length, 500);
});

t.test("a failure of a later release is stored whole, and read as unknown", async (t) => {
  const failure = { reason: "later", message: "Later.", details: { exitCode: 3, signal: "KILL" } };
  const record = { cause: { code: "failed" }, failure } as const;
  const command = updateTasks({ stop: [{ id: taskId("t1"), reason: "Failed: Later.", record }] });
  t.strictSame(decodeCommand(encodeCommand(command)), command);
  t.strictSame(stopFailureOf(task({ desired: "stopped", stopRecord: record })), {
    reason: "unknown",
    message: "Later.",
    details: { exitCode: 3 },
  });
});

/** Its message alone would be parsed as `unknown`. */
const startFailure: TaskFailure = { reason: "start_failed", message: "No.", details: {} };

t.test("the failure of a result is its record, or else its sentence", async (t) => {
  t.strictSame(resultFailureOf({ message: exited.message }), exited);
  t.strictSame(resultFailureOf(recordResultFailure(startFailure)), startFailure);
  t.equal(resultFailureOf(recordResultFailure(undefined)), undefined);
});

t.test("the failure of a run is its record, or else its sentence", async (t) => {
  const run: JobRun = {
    number: 1,
    trigger: "deploy",
    revision: 1,
    startedAtMs: 0,
    state: "failed",
    message: `task 1 failed once: ${exited.message}`,
  };
  t.strictSame(runFailureOf(run), exited);
  t.strictSame(runFailureOf({ ...run, ...recordRunFailure(startFailure) }), startFailure);
  t.equal(runFailureOf({ ...run, ...recordRunFailure(undefined) }), undefined);
});

t.test("a plan's codes reach the state", async (t) => {
  const attempt = task({ run: 1 });
  const { id, service } = attempt;
  const mode = { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 } as const;
  const result = { outcome: "failed", ...recordResultFailure(exited), atMs: 0 } as const;
  const end = { kind: "end", number: 1, state: "failed", atMs: 0, message: "Failed." } as const;
  const state = applyAll(
    [
      { kind: "put_services", specs: [serviceSpec({ mode })], nowMs: 0 },
      { kind: "trigger_job", service, nowMs: 0 },
      updateTasks({ create: [attempt] }),
      updateTasks({
        stop: [{ id, ...recordStop({ code: "run_failed", run: 1 }) }],
        results: [{ id, result }],
        runs: [{ service, change: { ...end, ...recordRunFailure(exited) } }],
      }),
    ],
    clusterOf("n1"),
  );
  t.strictSame(state.tasks.get(id)?.stopRecord, { cause: { code: "run_failed", run: 1 } });
  t.strictSame(state.tasks.get(id)?.result?.failure, exited);
  t.strictSame(state.services.get(service)?.runs?.[0]?.failure, exited);
});
