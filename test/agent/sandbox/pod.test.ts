import t from "tap";
import type { AgentOptions, TaskIncident } from "../../../src/agent/index.ts";
import { RuntimeError } from "../../../src/agent/runtime/errors.ts";
import { containerLabels, MemoryRuntime } from "../../../src/agent/runtime/index.ts";
import { sandboxName } from "../../../src/agent/runtime/sandbox.ts";
import { containerNameOf } from "../../../src/agent/task-record.ts";
import { nodeId, taskId } from "../../../src/lib/index.ts";
import type { LifecycleSpec, ProbeSpec } from "../../../src/model/spec/pods/lifecycle-spec.ts";
import type { PodContainer, TaskTemplate } from "../../../src/model/spec/service-spec.ts";
import { countCrashes, isServing } from "../../../src/model/state/index.ts";
import { task, template } from "../../builders.ts";
import { AgentHarness, only } from "../harness.ts";

function other(
  name: string,
  role: PodContainer["role"],
  lifecycle: LifecycleSpec = {},
): PodContainer {
  return { ...template(), name, role, lifecycle };
}

const sidecar = (name: string, lifecycle: LifecycleSpec = {}) =>
  other(name, "companion", { ...lifecycle, isSidecar: true });
const command = (name: string) => ({ kind: "command" as const, argv: [name] });

function probe(name: string, timing: Partial<ProbeSpec> = {}): ProbeSpec {
  const thresholds = { successThreshold: 1, failureThreshold: 3 };
  return {
    action: command(name),
    initialDelayMs: 0,
    intervalMs: 1_000,
    timeoutMs: 500,
    ...thresholds,
    ...timing,
  };
}

type PodOptions = {
  readonly others?: PodContainer[];
  readonly lifecycle?: LifecycleSpec;
  readonly condition?: TaskTemplate["restart"]["condition"];
  readonly mounts?: TaskTemplate["mounts"];
  readonly deadlineMs?: number;
  /** The commands and starts that fail at first. */
  readonly failing?: readonly string[];
  readonly ignoresSignals?: string;
  readonly probes?: AgentOptions["probes"];
};

/** Runs a pod whose main container is `web`. `log` has the commands and signals in order. */
async function startPod(options: PodOptions = {}) {
  const { others = [], lifecycle, condition = "any", deadlineMs } = options;
  const failing = new Set(options.failing);
  const log: string[] = [];
  const incidents: TaskIncident[] = [];
  const naming = { kind: "fixed", name: "web" } as const;
  const node = new AgentHarness({
    template: {
      lifecycle,
      restart: { condition, delayMs: 0, windowMs: 0 },
      mounts: options.mounts ?? [],
      stopGracePeriodMs: 30_000,
      pod: { main: "web", others },
      sandbox: { source: "", labels: {}, annotations: {}, naming, ports: [], deadlineMs },
    },
    host: {
      exec: (_, [name = ""]) => {
        log.push(name);
        return { exitCode: Number(failing.has(name)), output: "" };
      },
      program: ({ request, onSignal, exit }) =>
        onSignal(() => {
          log.push(`stop ${containerNameOf(request)}`);
          if (containerNameOf(request) !== options.ignoresSignals) exit(0);
        }),
    },
  });
  node.setTasks(task({ createdAtMs: node.clock.now() }));
  const runtime = new MemoryRuntime({ host: node.host, nodeId: nodeId("n1"), clusterId: "c1" });
  const overrides: Partial<AgentOptions> = {
    ...(options.probes && { probes: options.probes }),
    runCounters: { hooks: new Map(), kills: new Map() },
    onIncident: (incident) => incidents.push(incident),
    run: async (request, runOptions) => {
      const name = containerNameOf(request);
      if (failing.has(`prestart ${name}`)) throw new Error("The secret is missing.");
      if (failing.has(`exec ${name}`))
        throw new RuntimeError("invalid_request", "No such file.", { reason: "command_not_found" });
      return await runtime.run(request, runOptions);
    },
  };
  let agent = await node.start(overrides);
  const wait = (ms = 100) => node.clock.advance(ms);
  await wait();
  const status = () => only(agent.statuses.get());
  const idOf = (name: string) =>
    node.running.find((each) => containerNameOf(each) === name)?.id ?? "";
  return {
    node,
    failing,
    log,
    incidents,
    wait,
    status,
    idOf,
    statuses: () => agent.statuses.get(),
    running: () => node.running.map(containerNameOf).join(" "),
    lifecycle: (name = "web") => status().containers?.find((each) => each.name === name)?.lifecycle,
    async exit(name: string, code: number, isOomKilled = false) {
      node.host.crash(idOf(name), code, { isOomKilled });
      await wait();
    },
    async restartDaemon(meanwhile?: () => void) {
      await agent[Symbol.asyncDispose]();
      meanwhile?.();
      agent = await node.start(overrides);
      await wait();
    },
    [Symbol.asyncDispose]: () => node[Symbol.asyncDispose](),
  };
}

t.test(
  "init containers are retried in place, and sidecars start in order among them",
  async (t) => {
    const others = [
      other("a", "init"),
      sidecar("side", { startup: probe("up") }),
      other("b", "init"),
    ];
    await using pod = await startPod({ others, failing: ["up"] });
    t.ok(pod.status().network?.address);
    await pod.exit("a", 1);
    t.equal(pod.running(), "POD a");
    t.equal(pod.lifecycle()?.waitReason, "initializing");
    await pod.exit("a", 0);
    t.equal(pod.running(), "POD side");
    pod.failing.clear();
    await pod.wait(1_000);
    await pod.exit("b", 0);
    t.equal(pod.running(), "POD side web");
    t.ok(isServing(pod.status()));
    t.has(pod.lifecycle("a"), {
      restarts: 1,
      isReady: true,
      exit: { exitCode: 0 },
      lastExit: { exitCode: 1 },
    });
  },
);

t.test(
  "a crashing container restarts alone and without end, and one earlier run is kept",
  async (t) => {
    await using pod = await startPod({ others: [other("log", "companion")] });
    const neighbor = pod.idOf("log");
    for (let crashes = 0; crashes < 10; crashes += 1) {
      await pod.exit("web", 137, true);
      t.equal(pod.lifecycle()?.waitReason, crashes === 0 ? undefined : "backing_off");
      t.equal(isServing(pod.status()), crashes === 0);
      await pod.wait(Math.min(60_000, 500 * 2 ** crashes));
    }
    t.equal(pod.idOf("log"), neighbor);
    t.has(pod.lifecycle(), { restarts: 10, isReady: true, lastExit: { reason: "oom_killed" } });
    const exited = pod.node.host.containers.filter(({ state }) => state.kind === "exited");
    t.same(
      exited.map(({ id }) => id),
      [pod.lifecycle()?.lastExit?.containerId],
    );
    await pod.wait(60_000);
    pod.node.host.remove(pod.idOf("web"));
    await pod.wait();
    t.has(pod.lifecycle(), { restarts: 11, isReady: true }, "a stable run resets the backoff");
  },
);

t.test("a pod ends with its last application container, and stays ended", async (t) => {
  for (const [condition, phase, exitCode] of [
    ["none", "failed", 3],
    ["on-failure", "completed", 0],
  ] as const) {
    await using pod = await startPod({
      condition,
      others: [sidecar("side"), other("b", "companion")],
    });
    await pod.exit("web", 3);
    if (condition === "on-failure") await pod.exit("web", 0);
    t.equal(pod.running(), "POD side b");
    t.notOk(isServing(pod.status()));
    await pod.exit("b", 0);
    t.has(pod.status(), { phase, exitCode });
    const { containers, restarts } = pod.status();
    await pod.restartDaemon();
    t.has(pod.status(), { phase, exitCode, restarts });
    t.same(pod.status().containers, containers);
    t.equal(pod.running(), "");
  }
});

t.test("without restarts, a failed init container or a wrong command fails the pod", async (t) => {
  await using init = await startPod({ condition: "none", others: [other("a", "init")] });
  await init.exit("a", 2);
  t.has(init.status(), { phase: "failed", exitCode: 2 });
  await using wrong = await startPod({ condition: "none", failing: ["exec web"] });
  t.has(wrong.status(), { phase: "failed", exitCode: 128, reason: "command_not_found" });
});

t.test(
  "a container waits for what it lacks, without failing or holding up the others",
  async (t) => {
    await using pod = await startPod({
      condition: "none",
      others: [other("b", "companion")],
      failing: ["prestart web"],
    });
    await pod.wait(300_000);
    t.equal(pod.running(), "POD b");
    t.has(pod.status(), { restarts: 0, message: "The secret is missing." });
    t.equal(pod.lifecycle()?.waitReason, "start_failed");
    pod.failing.clear();
    await pod.wait(5_100);
    t.has(pod.status(), { phase: "running", restarts: 0, message: "" });
  },
);

t.test("a running pod ends at a deadline that its task gets later", async (t) => {
  await using pod = await startPod();
  pod.node.setTasks(task({ createdAtMs: pod.node.clock.now(), deadlineMs: 5_000 }));
  await pod.wait(4_000);
  t.equal(pod.running(), "POD web");
  await pod.wait(1_100);
  t.has(pod.status(), { phase: "failed", reason: "deadline_exceeded" });
});

t.test("a pod past its deadline fails, though its container exits with 0", async (t) => {
  await using pod = await startPod({ condition: "on-failure", deadlineMs: 5_000 });
  await pod.wait(4_000);
  t.equal(pod.running(), "POD web");
  await pod.wait(1_100);
  t.equal(pod.running(), "");
  await pod.restartDaemon();
  t.has(pod.status(), { phase: "failed", reason: "deadline_exceeded" });
});

t.test("a probe follows redirects only if its template says so", async (t) => {
  const readiness = probe("", { action: { kind: "http", port: 80, path: "/", headers: [] } });
  const probes: AgentOptions["probes"] = {
    http: async ({ followsRedirects }) =>
      followsRedirects ? { kind: "failed", message: "404" } : { kind: "passed" },
    tcp: async () => ({ kind: "passed" }),
  };
  for (const followsRedirects of [undefined, true] as const) {
    await using pod = await startPod({ lifecycle: { readiness, followsRedirects }, probes });
    await pod.wait(5_000);
    t.equal(pod.status().health === "healthy", !followsRedirects);
  }
});

t.test("readiness follows its delay and thresholds, and never stops the container", async (t) => {
  const readiness = probe("ready", { initialDelayMs: 5_000, successThreshold: 2 });
  await using pod = await startPod({ lifecycle: { readiness } });
  const healthAfter = (ms: number) => pod.wait(ms).then(() => pod.status().health);
  t.equal(await healthAfter(5_400), "starting");
  t.equal(await healthAfter(1_000), "healthy");
  pod.failing.add("ready");
  t.equal(await healthAfter(2_000), "healthy");
  t.equal(await healthAfter(1_000), "unhealthy");
  t.match(pod.status().message, "readiness probe of container web");
  pod.failing.clear();
  t.equal(await healthAfter(2_000), "healthy");
  t.equal(pod.status().restarts, 0);
});

t.test(
  "the startup probe holds back the liveness probe, and either restarts the container",
  async (t) => {
    const lifecycle = { startup: probe("up", { failureThreshold: 10 }), liveness: probe("live") };
    await using pod = await startPod({
      condition: "on-failure",
      lifecycle,
      failing: ["up", "live"],
    });
    await pod.wait(9_500);
    t.has(pod.lifecycle(), { restarts: 0, isStarted: false });
    await pod.wait(1_500);
    t.has(pod.lifecycle(), { restarts: 1, lastExit: { reason: "unhealthy", exitCode: 0 } });
    t.notOk(pod.log.includes("live"));
    pod.failing.delete("up");
    await pod.wait(6_000);
    t.match(pod.status(), { restarts: 2, message: "liveness probe" });
  },
);

t.test("a start hook delays later containers, and stops its own if it fails", async (t) => {
  const others = [other("b", "companion", { postStart: command("hook") })];
  const lifecycle = { postStart: { kind: "sleep", durationMs: 5_000 } } as const;
  await using pod = await startPod({ condition: "none", lifecycle, others, failing: ["hook"] });
  t.same([pod.running(), pod.log], ["POD web", []]);
  await pod.wait(5_000);
  t.equal(pod.lifecycle("b")?.exit?.reason, "hook_failed");
});

t.test("a stop drains, shares one grace period, and ends sidecars last in reverse", async (t) => {
  await using pod = await startPod({
    lifecycle: { preStop: { kind: "sleep", durationMs: 20_000 } },
    others: [sidecar("a", { preStop: command("hook") }), sidecar("b")],
    failing: ["hook"],
    ignoresSignals: "web",
  });
  pod.node.setTasks(task({ desired: "stopped" }));
  await pod.wait(1_000);
  t.same([pod.status().phase, pod.log], ["stopping", []]);
  pod.node.drained.set(new Set([task().id]));
  await pod.wait(19_000);
  t.same(pod.log, ["hook"]);
  await pod.wait(10_000);
  t.same(pod.log, ["hook", "stop web"]);
  await pod.wait(1_100);
  t.same(pod.log, ["hook", "stop web", "stop b", "stop a"]);
  t.same([pod.node.host.containers, pod.statuses()], [[], []]);
  t.equal(pod.incidents.at(-1)?.reason, "HookFailed");
});

t.test(
  "a daemon restart keeps a pod ready, and repeats no hook or pruned init container",
  async (t) => {
    const lifecycle = {
      postStart: command("hook"),
      readiness: probe("ready", { successThreshold: 5 }),
    };
    await using pod = await startPod({ lifecycle, others: [other("a", "init")] });
    const init = pod.idOf("a");
    await pod.exit("a", 0);
    await pod.exit("web", 1);
    await pod.wait(5_000);
    const before = pod.lifecycle();
    pod.log.length = 0;
    await pod.restartDaemon(() => pod.node.host.remove(init));
    t.ok(isServing(pod.status()));
    t.same([pod.running(), pod.log, pod.lifecycle()], ["POD web", ["ready"], before]);
  },
);

t.test("a pod that loses its sandbox starts over in a new one, which is no crash", async (t) => {
  await using pod = await startPod({ condition: "on-failure", others: [other("a", "init")] });
  await pod.exit("a", 0);
  for (const fault of [
    () => pod.restartDaemon(() => pod.node.host.remove(pod.idOf("POD"))),
    () => pod.exit("POD", 137),
    () => pod.node.host.reboot({ exitCode: 0 }),
    () => pod.node.host.reboot(),
    () => pod.node.host.reboot(),
  ]) {
    await fault();
    await pod.wait();
    t.equal(pod.running(), "POD a");
    await pod.exit("a", 0);
    t.same([isServing(pod.status()), countCrashes(pod.status())], [true, 0]);
  }
  t.equal(pod.node.host.containers.length, 7, "old runs are removed");
});

t.test("without service discovery a pod uses its bridge address, with a warning", async (t) => {
  await using pod = await startPod();
  t.equal(pod.node.host.find(pod.idOf("web"))?.request.pod?.address, pod.status().network?.address);
  t.same(
    pod.incidents.map(({ reason }) => reason),
    ["NetworkDegraded"],
  );
});

t.test("the first container shows why the sandbox cannot start", async (t) => {
  await using pod = await startPod({ failing: ["prestart POD"] });
  t.has(pod.lifecycle(), {
    waitReason: "start_failed",
    failure: { message: pod.status().message },
  });
});

t.test("an earlier run that is started from outside is stopped again", async (t) => {
  await using pod = await startPod();
  const earlier = pod.node.host.find(pod.idOf("web"));
  await pod.exit("web", 1);
  if (earlier) pod.node.host.start(earlier);
  await pod.wait();
  t.same([pod.running(), pod.log, pod.status().restarts], ["POD web", ["stop web"], 1]);
});

t.test(
  "a task's own grace period replaces that of its template, and limits draining",
  async (t) => {
    await using pod = await startPod({ ignoresSignals: "web" });
    pod.node.setTasks(task({ desired: "stopped", stopGraceMs: 1_000 }));
    await pod.wait(2_500);
    t.same(pod.node.host.containers, []);
  },
);

t.test(
  "a pod with a claim starts only after one that was deleted by force has exited",
  async (t) => {
    const mounts = [{ kind: "claim", source: "data", target: "/data", readOnly: false } as const];
    await using pod = await startPod({ mounts, ignoresSignals: "web" });
    const countNew = () =>
      pod.node.running.filter((each) => each.labels[containerLabels.taskId] === "next").length;
    pod.node.setTasks(task({ id: taskId("next") }));
    await pod.wait(5_000);
    t.strictSame([pod.running(), countNew()], ["POD web", 0]);
    await pod.wait(6_000);
    t.strictSame([pod.running(), countNew()], ["POD web", 2]);
  },
);

t.test("a pod whose sandbox has lost its network gets a new one", async (t) => {
  const pod = await startPod();
  t.teardown(() => pod.node[Symbol.asyncDispose]());
  const before = pod.node.running.map(({ id }) => id);
  pod.node.host.disconnect(pod.idOf(sandboxName));
  await pod.wait(5_000);
  const after = pod.node.running.map(({ id }) => id);
  t.equal(after.length, 2, "the sandbox and the container run");
  t.strictSame(
    after.filter((id) => before.includes(id)),
    [],
    "both are new",
  );
});
