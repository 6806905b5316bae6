import t from "tap";
import { type ActionOutcome, ActionRunner } from "../../src/agent/action-runner.ts";
import { networkProbes } from "../../src/agent/io/probes.ts";
import type { NodeAction, StopRequest } from "../../src/agent/node-plan.ts";
import { type ContainerRuntime, MemoryHost, MemoryRuntime } from "../../src/agent/runtime/index.ts";
import { CodedError, nodeId, silentLogger, taskId } from "../../src/lib/index.ts";
import { emptyClusterState } from "../../src/model/state/index.ts";
import { task, template } from "../builders.ts";
import { matchWhole } from "../match-whole.ts";
import { WatchedClock } from "./watched-clock.ts";

type Step = "save" | "pull" | "run" | "stop" | "remove";
const [t1, t2] = [taskId("t1"), taskId("t2")];
const main = { name: "", role: "main", template: template(), startsAfterHealthy: [] } as const;

/** Creates a runner whose runtime records its calls, with the given delays and error codes. */
function createRunner(
  takesMs: Partial<Record<Step, number>> = {},
  fails: Partial<Record<Step, string>> = {},
  addressProblem?: string,
  engineWarnings: readonly string[] = [],
) {
  const clock = new WatchedClock();
  const calls: unknown[][] = [];
  const stub =
    (step: Step) =>
    async (target: string, { signal, ...args }: { readonly signal: AbortSignal }) => {
      calls.push([step, target, args]);
      await clock.sleep(takesMs[step] ?? 0, { signal });
      if (fails[step] !== undefined) throw new CodedError(fails[step], "no");
    };
  const self = nodeId("n1");
  const runtime: ContainerRuntime = new MemoryRuntime({
    host: new MemoryHost({ clock }),
    nodeId: self,
    clusterId: "c1",
  });
  runtime.ensureImage = stub("pull");
  runtime.stop = stub("stop");
  runtime.remove = stub("remove");
  runtime.run = async (request, { signal, onAddressProblem, onEngineWarning }) => {
    const { name, taskId: _id, template: _template, labels: _labels, ...args } = request;
    if (addressProblem !== undefined) onAddressProblem?.(addressProblem);
    for (const warning of engineWarnings) onEngineWarning?.(warning);
    await stub("run")(name, { ...args, signal });
    return "new";
  };
  const incidents: unknown[] = [];
  const outcomes: ActionOutcome[] = [];
  const results: string[] = [];
  const logged: string[] = [];
  const log = (_: unknown, message: string) => logged.push(message);
  const stopping = new AbortController();
  const onDone = (outcome: ActionOutcome) => {
    outcomes.push(outcome);
    results.push(`${outcome.taskId} ${outcome.kind} at ${clock.monotonic()}`);
  };
  const runner = new ActionRunner({
    probes: networkProbes,
    state: { get: () => emptyClusterState },
    runtime,
    clock,
    logger: { ...silentLogger, info: log, warn: log },
    self,
    clusterId: () => "c1",
    saveState: async () => {
      if (takesMs.save !== undefined) await clock.sleep(takesMs.save, { signal: stopping.signal });
    },
    onProgress: () => undefined,
    onDone,
    onIncident: (incident) => incidents.push(incident),
    signal: stopping.signal,
  });
  const perform = async (action: NodeAction, ms = 0) => {
    runner.run(action);
    await clock.advance(ms);
  };
  return {
    clock,
    runner,
    perform,
    calls,
    outcomes,
    incidents,
    told: results,
    logged,
    stopping,
    fails,
  };
}

function start(
  overrides: Partial<Extract<NodeAction, { readonly kind: "start" }>> = {},
): NodeAction {
  return {
    kind: "start",
    taskId: t1,
    task: task(),
    template: template(),
    container: main,
    networkOf: undefined,
    volumesFrom: [],
    images: ["web:1"],
    restarts: 0,
    reuseId: undefined,
    leftovers: [],
    ...overrides,
  };
}

function stop(...requests: readonly Partial<StopRequest>[]): NodeAction {
  const defaults = {
    id: "a",
    isRunning: true,
    graceMs: 5_000,
    stopSignal: undefined,
    isKept: false,
    isLast: false,
    volumeOwner: undefined,
  };
  return {
    kind: "stop",
    taskId: t1,
    containers: requests.map((each) => ({ ...defaults, ...each })),
  };
}

t.test("start pulls the image, removes leftovers and passes on the volume owner", async (t) => {
  const { clock, perform, calls, outcomes } = createRunner();
  const shared = {
    networkOf: "web",
    reuseId: "last",
    volumesFrom: [{ containerId: "web", readOnly: true }],
  };
  await perform(
    start({
      ...shared,
      leftovers: ["old"],
      container: { ...main, name: "log", role: "companion" },
    }),
  );
  const volumeOwner = "shop/web.1/log";
  t.strictSame(calls, [
    ["pull", "web:1", {}],
    ["remove", "old", { onlyIfStopped: true, volumeOwner }],
    ["run", "shop-web-1-t1-log", { ...shared, volumeOwner }],
  ]);
  t.strictSame(outcomes, [{ kind: "started", taskId: t1, containerId: "new", isMain: false }]);
  t.equal(clock.sleepers, 0);
});

t.test("start reports a container that runs without its slot's address", async (t) => {
  const { perform, incidents, told } = createRunner({}, {}, "nsenter is not installed");
  await perform(start());
  matchWhole(t, incidents, [
    { taskId: t1, reason: "NetworkDegraded", message: /nsenter is not installed/ },
  ]);
  t.strictSame(told, ["t1 started at 0"]);
});

t.test("start reports the engine's warnings in one incident, each of them once", async (t) => {
  const { perform, incidents } = createRunner({}, {}, undefined, [
    "No swap.",
    "No pids.",
    "No swap.",
  ]);
  await perform(start());
  const message = "The engine has started the container with a warning: No swap. No pids.";
  t.strictSame(incidents, [{ taskId: t1, reason: "EngineWarned", message }]);
});

t.test("start of a single-container job passes no network, volumes or owner", async (t) => {
  for (const volumesFrom of [[], undefined]) {
    const { perform, calls, outcomes } = createRunner();
    await perform(start({ task: task({ run: 1 }), leftovers: ["old"], volumesFrom }));
    t.strictSame(calls.slice(1), [
      ["remove", "old", { onlyIfStopped: true }],
      ["run", "shop-web-1-t1", {}],
    ]);
    t.strictSame(outcomes, [{ kind: "started", taskId: t1, containerId: "new", isMain: true }]);
  }
});

t.test(
  "stop removes the containers that are not kept, and stops the main container last",
  async (t) => {
    const { perform, calls } = createRunner();
    await perform(
      stop(
        { id: "web", isLast: true, volumeOwner: "me" },
        { id: "log", isKept: true, stopSignal: "SIGINT" },
        { id: "setup", isRunning: false },
      ),
    );
    t.strictSame(calls, [
      ["stop", "log", { graceMs: 5_000, stopSignal: "SIGINT" }],
      ["remove", "setup", { onlyIfStopped: true }],
      ["stop", "web", { graceMs: 5_000 }],
      ["remove", "web", { onlyIfStopped: true, volumeOwner: "me" }],
    ]);
  },
);

t.test("runs one action per task at a time and reports its activity", async (t) => {
  const { runner, perform, told: results } = createRunner({ pull: 10, run: 10, stop: 10 });
  await perform(start());
  const seen = [runner.activityOf(t1)];
  for (const ms of [10, 10, 5]) {
    await perform(stop({}), ms);
    seen.push(runner.activityOf(t1));
  }
  t.strictSame(seen, ["preparing", "starting", undefined, "stopping"]);
  t.strictSame(results, ["t1 started at 20"]);
});

t.test(
  "concurrent starts share one pull, which survives the first one's cancellation",
  async (t) => {
    const { clock, runner, perform, told: results } = createRunner({ pull: 100 });
    await perform(start(), 30);
    await perform(start({ taskId: t2 }), 30);
    runner.cancelObsoleteStarts([task({ desired: "stopped" }), task({ id: t2 })]);
    await clock.advance(40);
    await perform(start(), 100);
    t.strictSame(results, ["t1 ended at 60", "t2 started at 100", "t1 started at 200"]);
  },
);

t.test("a pull may take hours while a task needs it", async (t) => {
  const { perform, told: results } = createRunner({ pull: 7_200_000 });
  await perform(start(), 7_200_000);
  t.strictSame(results, ["t1 started at 7200000"]);
});

t.test("a pull ends 15 minutes after the last task has stopped needing it", async (t) => {
  const { clock, runner, perform } = createRunner({ pull: 7_200_000 });
  await perform(start(), 1_000_000);
  runner.cancelObsoleteStarts([]);
  const endedAtMs = runner.waitForIdle().then(() => clock.monotonic());
  await clock.advance(7_200_000);
  t.equal(await endedAtMs, 1_900_000);
});

t.test("a stop is not cancelled when its task is removed, and waitForIdle awaits it", async (t) => {
  const { clock, runner, perform } = createRunner({ stop: 100 });
  await perform(stop({}));
  runner.cancelObsoleteStarts([]);
  const finishedAtMs = runner.waitForIdle().then(() => clock.monotonic());
  await clock.advance(200);
  t.equal(await finishedAtMs, 100);
});

t.test("an aborted runner reports no outcomes and starts no actions", async (t) => {
  const { clock, runner, perform, told: results, stopping } = createRunner({ pull: 100 });
  await perform(start());
  stopping.abort();
  await clock.advance(0);
  runner.run(start());
  t.strictSame([results, runner.busyTasks().size, clock.sleepers], [[], 0, 0]);
});

for (const [step, action, end] of [
  ["run", start(), "start_failed at 120000"],
  ["stop", stop({}), "ended at 36000"],
] as const) {
  t.test(`a hanging ${step} times out`, async (t) => {
    const { perform, told: results } = createRunner({ [step]: 2_000_000 });
    await perform(action, 1_000_000);
    t.strictSame(results, [`t1 ${end}`]);
  });
}

t.test("a transient error delays the retry and does not fail the start", async (t) => {
  for (const [code, end] of [
    ["engine_failed", "start_failed at 0"],
    ["still_running", "ended at 0"],
    ["stopped", "ended at 1000"],
    ["engine_unreachable", "ended at 1000"],
  ] as const) {
    const { perform, told: results } = createRunner({}, { run: code });
    await perform(start(), 1_000);
    t.strictSame(results, [`t1 ${end}`], code);
  }
});

t.test("a persistent engine error", async (t) => {
  async function failEngineFor(ms: number) {
    const harness = createRunner({}, { run: "engine_unreachable" });
    await harness.perform(start(), ms);
    const next = () => harness.perform(start(), 1_000).then(() => harness.outcomes.at(-1)?.kind);
    return { ...harness, next };
  }

  t.test("fails the start after 15 s, then restarts the timer", async (t) => {
    t.equal(await (await failEngineFor(14_999)).next(), "ended");
    const { runner, next } = await failEngineFor(15_000);
    runner.cancelObsoleteStarts([task()]);
    t.strictSame([await next(), await next()], ["start_failed", "ended"]);
  });

  t.test("is forgotten when the task is removed", async (t) => {
    const { runner, next } = await failEngineFor(15_000);
    runner.cancelObsoleteStarts([]);
    t.equal(await next(), "ended");
  });

  t.test("is forgotten after a successful start", async (t) => {
    const { fails, next } = await failEngineFor(15_000);
    delete fails.run;
    t.equal(await next(), "started");
    fails.run = "engine_unreachable";
    t.equal(await next(), "ended");
  });
});

t.test("logs every start, stop and failure", async (t) => {
  const { perform, logged } = createRunner({}, { remove: "engine_failed" });
  for (const action of [start(), stop({ isKept: true }), stop({})]) await perform(action);
  t.strictSame(logged, [
    "container started",
    "container stopped",
    "action failed; if this persists, see `skein status`",
  ]);
});

t.test("a start gets its image while the state is saved, and runs only after both", async (t) => {
  const cases = [
    { takesMs: { save: 30, pull: 20 }, runsAtMs: 30 },
    { takesMs: { save: 20, pull: 30 }, runsAtMs: 30 },
  ];
  for (const { takesMs, runsAtMs } of cases) {
    const { perform, told } = createRunner(takesMs);
    await perform(start(), 100);
    t.strictSame(told, [`t1 started at ${runsAtMs}`], JSON.stringify(takesMs));
  }
});
