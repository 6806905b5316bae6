import t from "tap";
import { startingHealth } from "../../src/agent/health/health.ts";
import { type ReportInput, reportTasks } from "../../src/agent/report.ts";
import type { Container } from "../../src/agent/runtime/index.ts";
import type { TaskRecord } from "../../src/agent/task-record.ts";
import { taskId } from "../../src/lib/index.ts";
import type { TaskStatus } from "../../src/model/state/index.ts";
import { task, template } from "../builders.ts";
import { uncoded } from "../model/reasons/uncoded.ts";
import {
  container,
  exited,
  health,
  healthCheck,
  part,
  podOf,
  record,
  upSince,
} from "./containers.ts";

const [t1, t2] = [taskId("t1"), taskId("t2")];
const stopped = [task({ desired: "stopped" })];
const [up, down] = [container("a"), container("b", { state: exited(1) })];
const waiting: TaskStatus = {
  taskId: t1,
  phase: "preparing",
  health: "none",
  restarts: 0,
  endpoints: [],
  hostPorts: [],
  message: "",
  sinceMs: 9_000,
};
const running: TaskStatus = { ...waiting, phase: "running", containerId: "a", sinceMs: 100 };
const stopping: TaskStatus = { ...waiting, phase: "stopping", containerId: "a" };

function reportOf(
  containers: readonly Container[],
  { known, ...input }: Partial<ReportInput> & { readonly known?: TaskRecord } = {},
) {
  return reportTasks({
    networkOf: () => undefined,
    tasks: [task()],
    containers,
    isChanging: () => false,
    records: new Map(known === undefined ? [] : [[t1, known]]),
    activityOf: () => undefined,
    healthOf: () => undefined,
    templateOf: () => template(),
    previous: [],
    now: 9_000,
    monotonicMs: 2_000,
    ...input,
  });
}

t.test("tasks are reported in the order of their ids", async (t) => {
  const tasks = ["b", "c", "a"].map((id) => task({ id: taskId(id) }));
  t.strictSame(
    reportOf([], { tasks }).map((each) => each.taskId),
    ["a", "b", "c"],
  );
});

t.test("a task that pauses says by the wall clock when it is tried again", async (t) => {
  const known = record({ startAtMs: 2_001.2 });
  t.strictSame(reportOf([], { known }), [{ ...waiting, retryAtMs: 9_001 }]);
  t.strictSame(reportOf([], { known: record({ startAtMs: 2_000 }) }), [waiting]);
  t.strictSame(reportOf([], { known, activityOf: () => "starting" }), [
    { ...waiting, phase: "starting" },
  ]);
});

t.test("what went wrong before is told, in at most 1,000 characters", async (t) => {
  const known = record(
    { exitCode: 3, startFailures: 2, failure: uncoded("x".repeat(1_001)) },
    { interruptions: 1 },
  );
  const told = { exitCode: 3, startFailures: 2, interruptions: 1, ...uncoded("x".repeat(1_000)) };
  t.strictSame(reportOf([], { known }), [{ ...waiting, ...told }]);
  t.strictSame(reportOf([up], { known }), [{ ...running, ...told }]);
});

t.test("of several containers that run the newest is reported", async (t) => {
  const containers = [1, 2, 0].map((restarts) => container(`c${restarts}`, { restarts }));
  t.strictSame(reportOf(containers), [{ ...running, containerId: "c2", restarts: 2 }]);
});

t.test("a container of an unknown task is reported while it runs", async (t) => {
  t.strictSame(reportOf([down, up], { tasks: [] }), [running]);
  t.strictSame(reportOf([up], { tasks: [], activityOf: () => "stopping" }), [stopping]);
  t.strictSame(reportOf([down], { tasks: [] }), []);
});

t.test("a stopped task is gone when nothing is left of it and nothing is done to it", async (t) => {
  const atRest = [{ ...waiting, phase: "stopping" }];
  t.strictSame(reportOf([up], { tasks: stopped }), [stopping]);
  t.strictSame(reportOf([down], { tasks: stopped }), atRest);
  t.strictSame(reportOf([], { tasks: stopped, activityOf: () => "starting" }), atRest);
  t.strictSame(reportOf([], { tasks: stopped, isChanging: () => true }), atRest);
  t.strictSame(reportOf([], { tasks: stopped }), []);
});

t.test("an agreed result is reported as it is, with what still runs", async (t) => {
  const failed = [task({ result: { outcome: "failed", exitCode: 4, message: "no", atMs: 7 } })];
  t.strictSame(reportOf([up], { tasks: failed }), [
    { ...running, phase: "failed", exitCode: 4, ...uncoded("no"), sinceMs: 7 },
  ]);
  const done = [task({ result: { outcome: "succeeded", message: "", atMs: 7 } })];
  t.strictSame(reportOf([], { tasks: done }), [{ ...waiting, phase: "completed", sinceMs: 7 }]);
});

t.test("a failure is held back while the container of a task that is replaced runs", async (t) => {
  const known = record({ final: "failed" });
  const failed = [{ ...stopping, phase: "failed" }];
  t.strictSame(reportOf([up], { known }), [stopping]);
  t.strictSame(reportOf([up], { known, tasks: [task({ run: 1 })] }), failed);
  t.strictSame(reportOf([up], { known, templateOf: () => undefined }), failed);
});

t.test("a container with a check does not serve before it was asked", async (t) => {
  t.strictSame(reportOf([up], { templateOf: () => template({ healthCheck }) }), [
    { ...running, health: "starting" },
  ]);
  t.strictSame(reportOf([up], { templateOf: () => undefined }), [running]);
});

for (const [state, before, told] of [
  ["unhealthy", "crashed", "refused"],
  ["starting", "crashed", "crashed"],
  ["starting", "", "refused"],
  ["healthy", "", ""],
] as const) {
  t.test(
    `a task that is ${state} after "${before}" says "${told}" of a refused probe`,
    async (t) => {
      const healthOf = () => health(state, { message: "refused" });
      t.strictSame(
        reportOf([up], { healthOf, known: record(before ? { failure: uncoded(before) } : {}) }),
        [{ ...running, health: state, ...(told && uncoded(told)) }],
      );
    },
  );
}

t.test("volumes and a pause of any container count for its own task alone", async (t) => {
  const paused = container("p", {
    name: "log",
    holdsVolumes: true,
    state: { ...upSince(100), isPaused: true },
  });
  const message = "paused by somebody, and left alone; it serves again after: docker unpause log";
  const pause = { reason: "paused", message, details: { engineName: "log" } };
  t.strictSame(reportOf([up, paused, { ...up, taskId: t2 }]), [
    { ...running, health: "starting", holdsVolumes: true, isPaused: true, ...pause },
    { ...running, taskId: t2 },
  ]);
  t.strictSame(reportOf([up, paused], { tasks: stopped }), [
    { ...stopping, holdsVolumes: true, isPaused: true, ...pause },
  ]);
});

t.test("a pod runs since the last of its present containers came up", async (t) => {
  const templateOf = () => podOf({ setup: { role: "init" }, log: {} });
  const shortly = (...containers: Container[]) =>
    reportOf(containers, { templateOf }).map((each) => [
      each.phase,
      each.containerId,
      each.sinceMs,
    ]);
  const stray = container("stray", { restarts: 5, state: upSince(800) });
  t.strictSame(shortly(part("setup", exited(0)), part("web"), part("log", upSince(300)), stray), [
    ["running", "web", 300],
  ]);
  t.strictSame(shortly(part("web")), [["starting", undefined, 9_000]]);
  t.strictSame(shortly(), [["preparing", undefined, 9_000]]);
});

t.test("a phase that goes on keeps its times, but for that of running", async (t) => {
  for (const before of [
    { ...waiting, sinceMs: 5 },
    { ...waiting, sinceMs: 5, retryAtMs: 6 },
  ]) {
    t.strictSame(reportOf([], { previous: [before] }), [before]);
  }
  t.strictSame(reportOf([up], { previous: [{ ...running, sinceMs: 5 }] }), [running]);
});

for (const [restarts, phase, isKept] of [
  [1, "stopping", true],
  [2, "preparing", true],
  [2, "running", true],
  [0, "failed", true],
  [0, "stopping", false],
  [1, "starting", false],
] as const) {
  t.test(
    `"${phase}" of start ${restarts} ${isKept ? "stays before" : "gives way to"} "running" of start 1`,
    async (t) => {
      const before = { ...running, restarts, phase, sinceMs: 5 };
      t.strictSame(reportOf([container("a", { restarts: 1 })], { previous: [before] }), [
        isKept ? before : { ...running, restarts: 1 },
      ]);
    },
  );
}

t.test("who waits for a port is told on which the task listens", async (t) => {
  const messageWith = (tcp: readonly number[]) =>
    reportOf([up], {
      healthOf: () => ({ ...startingHealth, message: "Not on 81.", details: { ports: [81] } }),
      networkOf: () => ({ tcp, udp: [] }),
    })[0]?.message;
  t.match(messageWith([8000]), /^Not on 81\. It listens on port 8000: /);
  t.equal(messageWith([]), "Not on 81.");
  t.equal(messageWith([81, 8000]), "Not on 81.", "ports that are only declared tell nothing");
});
