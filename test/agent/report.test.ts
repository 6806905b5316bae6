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
  podContainer,
  podTemplate,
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

function buildReport(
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

t.test("reports tasks in id order", async (t) => {
  const tasks = ["b", "c", "a"].map((id) => task({ id: taskId(id) }));
  t.strictSame(
    buildReport([], { tasks }).map((each) => each.taskId),
    ["a", "b", "c"],
  );
});

t.test("a task in backoff reports its retry time on the wall clock", async (t) => {
  const known = record({ startAtMs: 2_001.2 });
  t.strictSame(buildReport([], { known }), [{ ...waiting, retryAtMs: 9_001 }]);
  t.strictSame(buildReport([], { known: record({ startAtMs: 2_000 }) }), [waiting]);
  t.strictSame(buildReport([], { known, activityOf: () => "starting" }), [
    { ...waiting, phase: "starting" },
  ]);
});

t.test("reports the previous failure, truncated to 1,000 characters", async (t) => {
  const known = record(
    { exitCode: 3, startFailures: 2, failure: uncoded("x".repeat(1_001)) },
    { interruptions: 1 },
  );
  const expected = {
    exitCode: 3,
    startFailures: 2,
    interruptions: 1,
    ...uncoded("x".repeat(1_000)),
  };
  t.strictSame(buildReport([], { known }), [{ ...waiting, ...expected }]);
  t.strictSame(buildReport([up], { known }), [{ ...running, ...expected }]);
});

t.test("reports the newest of several running containers", async (t) => {
  const containers = [1, 2, 0].map((restarts) => container(`c${restarts}`, { restarts }));
  t.strictSame(buildReport(containers), [{ ...running, containerId: "c2", restarts: 2 }]);
});

t.test("reports an orphan container while it runs", async (t) => {
  t.strictSame(buildReport([down, up], { tasks: [] }), [running]);
  t.strictSame(buildReport([up], { tasks: [], activityOf: () => "stopping" }), [stopping]);
  t.strictSame(buildReport([down], { tasks: [] }), []);
});

t.test("omits a stopped task once it has no containers and no action in flight", async (t) => {
  const inactive = [{ ...waiting, phase: "stopping" }];
  t.strictSame(buildReport([up], { tasks: stopped }), [stopping]);
  t.strictSame(buildReport([down], { tasks: stopped }), inactive);
  t.strictSame(buildReport([], { tasks: stopped, activityOf: () => "starting" }), inactive);
  t.strictSame(buildReport([], { tasks: stopped, isChanging: () => true }), inactive);
  t.strictSame(buildReport([], { tasks: stopped }), []);
});

t.test("reports a committed result, with any container that still runs", async (t) => {
  const failed = [task({ result: { outcome: "failed", exitCode: 4, message: "no", atMs: 7 } })];
  t.strictSame(buildReport([up], { tasks: failed }), [
    { ...running, phase: "failed", exitCode: 4, ...uncoded("no"), sinceMs: 7 },
  ]);
  const done = [task({ result: { outcome: "succeeded", message: "", atMs: 7 } })];
  t.strictSame(buildReport([], { tasks: done }), [{ ...waiting, phase: "completed", sinceMs: 7 }]);
});

t.test("a failed task that will be replaced is stopping while its container runs", async (t) => {
  const known = record({ final: "failed" });
  const failed = [{ ...stopping, phase: "failed" }];
  t.strictSame(buildReport([up], { known }), [stopping]);
  t.strictSame(buildReport([up], { known, tasks: [task({ run: 1 })] }), failed);
  t.strictSame(buildReport([up], { known, templateOf: () => undefined }), failed);
});

t.test("a container with a health check is starting before its first probe", async (t) => {
  t.strictSame(buildReport([up], { templateOf: () => template({ healthCheck }) }), [
    { ...running, health: "starting" },
  ]);
  t.strictSame(buildReport([up], { templateOf: () => undefined }), [running]);
});

for (const [state, before, expected] of [
  ["unhealthy", "crashed", "refused"],
  ["starting", "crashed", "crashed"],
  ["starting", "", "refused"],
  ["healthy", "", ""],
] as const) {
  t.test(
    `with health ${state}, previous failure "${before}" and a refused probe, the message is "${expected}"`,
    async (t) => {
      const healthOf = () => health(state, { message: "refused" });
      t.strictSame(
        buildReport([up], { healthOf, known: record(before ? { failure: uncoded(before) } : {}) }),
        [{ ...running, health: state, ...(expected && uncoded(expected)) }],
      );
    },
  );
}

t.test("any container's volumes and pause apply to its own task only", async (t) => {
  const paused = container("p", {
    name: "log",
    holdsVolumes: true,
    state: { ...upSince(100), isPaused: true },
  });
  const message = "paused by somebody outside Skein; to resume it, run: docker unpause log";
  const pause = { reason: "paused", message, details: { engineName: "log" } };
  t.strictSame(buildReport([up, paused, { ...up, taskId: t2 }]), [
    { ...running, health: "starting", holdsVolumes: true, isPaused: true, ...pause },
    { ...running, taskId: t2 },
  ]);
  t.strictSame(buildReport([up, paused], { tasks: stopped }), [
    { ...stopping, holdsVolumes: true, isPaused: true, ...pause },
  ]);
});

t.test("a pod's sinceMs is the latest start of its current containers", async (t) => {
  const templateOf = () => podTemplate({ setup: { role: "init" }, log: {} });
  const summarize = (...containers: Container[]) =>
    buildReport(containers, { templateOf }).map((each) => [
      each.phase,
      each.containerId,
      each.sinceMs,
    ]);
  const stray = container("stray", { restarts: 5, state: upSince(800) });
  t.strictSame(
    summarize(
      podContainer("setup", exited(0)),
      podContainer("web"),
      podContainer("log", upSince(300)),
      stray,
    ),
    [["running", "web", 300]],
  );
  t.strictSame(summarize(podContainer("web")), [["starting", undefined, 9_000]]);
  t.strictSame(summarize(), [["preparing", undefined, 9_000]]);
});

t.test("an unchanged phase keeps its timestamps, except for running", async (t) => {
  for (const before of [
    { ...waiting, sinceMs: 5 },
    { ...waiting, sinceMs: 5, retryAtMs: 6 },
  ]) {
    t.strictSame(buildReport([], { previous: [before] }), [before]);
  }
  t.strictSame(buildReport([up], { previous: [{ ...running, sinceMs: 5 }] }), [running]);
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
    `"${phase}" at restart ${restarts} ${isKept ? "takes precedence over" : "is replaced by"} "running" at restart 1`,
    async (t) => {
      const before = { ...running, restarts, phase, sinceMs: 5 };
      t.strictSame(buildReport([container("a", { restarts: 1 })], { previous: [before] }), [
        isKept ? before : { ...running, restarts: 1 },
      ]);
    },
  );
}

t.test("a not-listening message names the ports that the task does listen on", async (t) => {
  const messageWith = (tcp: readonly number[]) =>
    buildReport([up], {
      healthOf: () => ({ ...startingHealth, message: "Not on 81.", details: { ports: [81] } }),
      networkOf: () => ({ tcp, udp: [] }),
    })[0]?.message;
  t.match(messageWith([8000]), /^Not on 81\. It listens on port 8000: /);
  t.equal(messageWith([]), "Not on 81.");
  t.equal(messageWith([81, 8000]), "Not on 81.", "declared ports add no hint");
});
