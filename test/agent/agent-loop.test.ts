import t from "tap";
import type { HealthProbeResult } from "../../src/agent/health/health.ts";
import {
  containerLabels,
  type MemoryHostOptions,
  makeContainerLabels,
} from "../../src/agent/runtime/index.ts";
import { nodeId, type TaskId, taskId } from "../../src/lib/index.ts";
import type { HealthCheckSpec } from "../../src/model/spec/index.ts";
import type { Task } from "../../src/model/state/index.ts";
import { recordStop } from "../../src/model/state/stored-reasons.ts";
import { task, template } from "../builders.ts";
import { matchWhole } from "../match-whole.ts";
import { AgentHarness, only } from "./harness.ts";

const healthCheck: HealthCheckSpec = {
  test: { kind: "http", port: 80, path: "/healthz" },
  intervalMs: 1_000,
  timeoutMs: 500,
  retries: 3,
  startPeriodMs: 2_000,
  startIntervalMs: 500,
};

t.test("a task that should run", async (t) => {
  t.test("is started with its name and labels, and reported", async (t) => {
    await using harness = new AgentHarness();
    const agent = await harness.start();
    t.equal(harness.host.containers[0]?.request.name, "shop-web-1-t1");
    matchWhole(t, harness.running[0]?.labels, {
      [containerLabels.taskId]: "t1",
      [containerLabels.restarts]: "0",
      [containerLabels.clusterId]: "c1",
    });
    matchWhole(t, only(agent.statuses.get()), {
      phase: "running",
      health: "none",
      restarts: 0,
      endpoints: [{ target: 80 }],
      message: "",
    });
  });

  t.test("is started when assigned to this node, and not when assigned to another", async (t) => {
    await using harness = new AgentHarness({ tasks: [] });
    await harness.start();
    harness.setTasks(task(), task({ id: taskId("t2"), nodeId: nodeId("n2") }));
    await harness.clock.advance(0);
    t.equal(harness.running.length, 1);
  });

  t.test("is started and stopped only after the state is persisted", async (t) => {
    await using harness = new AgentHarness();
    harness.saved = Promise.withResolvers();
    await harness.start();
    t.equal(harness.running.length, 0);
    harness.saved.resolve();
    await harness.clock.advance(0);
    t.equal(harness.running.length, 1);
    harness.saved = Promise.withResolvers();
    harness.setTasks();
    await harness.clock.advance(0);
    t.equal(harness.running.length, 1);
    harness.saved.resolve();
    await harness.clock.advance(0);
    t.equal(harness.running.length, 0);
  });

  t.test("is drained if its container starts while being removed", async (t) => {
    await using harness = new AgentHarness({ tasks: [] });
    await harness.start();
    harness.saved = Promise.withResolvers();
    const stopped = task({ desired: "stopped" });
    const fields = { clusterId: "c1", taskId: stopped.id, restarts: 0, container: "" };
    const labels = makeContainerLabels({ ...stopped, ...fields });
    const request = { taskId: stopped.id, name: "web", template: template(), labels };
    const container = harness.host.create(request);
    harness.setTasks(stopped);
    await harness.clock.advance(0);
    harness.host.start(container);
    harness.saved.resolve();
    await harness.clock.advance(1_000);
    t.equal(harness.running.length, 1, "requests may have reached it");
    harness.drained.set(new Set([stopped.id]));
    await harness.clock.advance(0);
    t.equal(harness.running.length, 0);
  });

  t.test("keeps running without the agent, and is adopted by the next one", async (t) => {
    await using harness = new AgentHarness();
    const first = await harness.start();
    harness.crash();
    await harness.clock.advance(100);
    const [before] = harness.running;
    await first[Symbol.asyncDispose]();
    t.strictSame(harness.running, [before], "still running");
    const second = await harness.start();
    await harness.clock.advance(20_000);
    t.strictSame(harness.running, [before]);
    t.match(only(second.statuses.get()), { containerId: before?.id, restarts: 1 });
  });

  t.test("is not delayed by another task's slow start", async (t) => {
    const tasks = ["t1", "t2", "t3"].map((id, i) => task({ id: taskId(id), slot: i + 1 }));
    const startDelayMs = (request: { readonly taskId: TaskId }) =>
      request.taskId === "t1" ? 60_000 : 0;
    await using harness = new AgentHarness({ tasks, host: { startDelayMs } });
    const agent = await harness.start();
    t.equal(harness.running.length, 2);
    t.strictSame(
      agent.statuses.get().map(({ phase }) => phase),
      ["starting", "running", "running"],
    );
    harness.host.remove(harness.running[0]?.id ?? "");
    await harness.clock.advance(900);
    t.equal(harness.running.length, 2, "other tasks are restarted in the meantime");
    await harness.clock.advance(60_000);
    t.equal(harness.running.length, 3);
  });

  t.test("waits while four others are starting", async (t) => {
    const tasks = Array.from({ length: 20 }, (_, i) => task({ id: taskId(`t${i}`), slot: i + 1 }));
    await using harness = new AgentHarness({ tasks, host: { startDelayMs: 1_000 } });
    await harness.start();
    t.equal(harness.host.containers.length, 4);
    await harness.clock.advance(5_000);
    t.equal(harness.running.length, 20);
  });

  t.test("has its start cancelled when it is stopped", async (t) => {
    await using harness = new AgentHarness({ host: { startDelayMs: 30_000 } });
    const agent = await harness.start();
    harness.setTasks(task({ desired: "stopped", stoppedAtIndex: 3 }));
    await harness.clock.advance(100);
    t.equal(harness.host.containers.length, 0);
    t.strictSame(agent.statuses.get(), []);
  });

  t.test("has its start cancelled even while the engine is unreachable", async (t) => {
    await using harness = new AgentHarness({ host: { startDelayMs: 1_500 } });
    await harness.start();
    await harness.clock.advance(500);
    harness.host.isReachable = false;
    harness.setTasks(task({ desired: "stopped", stoppedAtIndex: 3 }));
    // The pass fails and backs off. The last delay outlasts the outage.
    await harness.clock.advance(750);
    harness.host.isReachable = true;
    await harness.clock.advance(300);
    t.equal(harness.host.containers.length, 0);
  });
});

t.test("before the node has caught up", async (t) => {
  t.test("containers are reported, but nothing is started or stopped", async (t) => {
    await using harness = new AgentHarness({ isSettled: true });
    const first = await harness.start();
    await first[Symbol.asyncDispose]();
    harness.isSettled.set(false);
    harness.setTasks(task({ id: taskId("t2"), slot: 2 }));
    const agent = await harness.start();
    await harness.clock.advance(15_000);
    t.strictSame(
      agent.statuses.get().map((status) => [status.taskId, status.phase]),
      [
        ["t1", "running"],
        ["t2", "preparing"],
      ],
    );
    t.equal(harness.running.length, 1);
    harness.isSettled.set(true);
    await harness.clock.advance(100);
    t.strictSame(
      harness.running.map(({ labels }) => labels[containerLabels.taskId]),
      ["t2"],
      "afterwards the orphan is stopped and the desired task is started",
    );
  });

  t.test("an unhealthy container that recovers is not restarted", async (t) => {
    await using harness = new AgentHarness({ template: { healthCheck } });
    const first = await harness.start();
    await first[Symbol.asyncDispose]();
    const before = harness.running;
    harness.isSettled.set(false);
    harness.probeResult = { kind: "failed", message: "no response" };
    const agent = await harness.start();
    await harness.clock.advance(30_000);
    t.match(only(agent.statuses.get()), {
      health: "unhealthy",
      message: "no response",
      restarts: 0,
    });
    harness.probeResult = { kind: "passed" };
    await harness.clock.advance(10_000);
    harness.isSettled.set(true);
    await harness.clock.advance(1_000);
    t.match(only(agent.statuses.get()), { health: "healthy", restarts: 0 });
    t.strictSame(harness.running, before);
  });
});

t.test("container and engine failures", async (t) => {
  t.test(
    "a crashed container is restarted immediately, then with exponential backoff",
    async (t) => {
      await using harness = new AgentHarness();
      const agent = await harness.start();
      const delays: number[] = [];
      for (let crash = 0; crash < 4; crash += 1) {
        harness.crash();
        const crashedAt = harness.clock.now();
        while (harness.running.length === 0) await harness.clock.advance(50);
        delays.push(harness.clock.now() - crashedAt);
        t.match(only(agent.statuses.get()), { restarts: crash + 1, phase: "running" });
      }
      const [first = 0, ...others] = delays;
      t.ok(first <= 100);
      t.strictSame(
        others.map((ms) => Math.round(ms / 1_000)),
        [1, 2, 4],
      );
      t.equal(harness.host.containers.length, 1, "leftovers are removed");
      t.match(only(agent.statuses.get()).message, /exit code 1/);
    },
  );

  t.test("the status keeps a crashed container's last output after the restart", async (t) => {
    await using harness = new AgentHarness();
    const agent = await harness.start();
    const [container] = harness.running;
    for (const text of ["up", "boom:", "\u001b[31mno database", "good\tbye"]) {
      harness.host.print(container?.id ?? "", "stderr", text);
    }
    harness.crash(3);
    while (harness.running.length === 0) await harness.clock.advance(50);
    t.equal(
      only(agent.statuses.get()).message,
      'The container exited (exit code 3). It printed last: "boom: no database good bye".',
    );
  });

  t.test("the status of an externally killed container has no output", async (t) => {
    await using harness = new AgentHarness();
    const agent = await harness.start();
    harness.host.print(harness.running[0]?.id ?? "", "stdout", "200 GET /");
    harness.crash(137);
    while (harness.running.length === 0) await harness.clock.advance(50);
    t.notMatch(only(agent.statuses.get()).message, /GET/);
  });

  t.test("a stable run resets the backoff", async (t) => {
    await using harness = new AgentHarness();
    await harness.start();
    for (let crash = 0; crash < 3; crash += 1) {
      harness.crash();
      await harness.clock.advance(5_000);
    }
    await harness.clock.advance(31_000);
    harness.crash();
    await harness.clock.advance(100);
    t.equal(harness.running.length, 1);
  });

  t.test("a replacement continues the backoff of its slot", async (t) => {
    const failure = { reason: "exited", message: "It exited.", details: {} } as const;
    const crashed = (id: string, slot = 1) => {
      const stop = recordStop({ code: "failed" }, { failure });
      const stopped = { desired: "stopped", stopReason: stop.reason } as const;
      const record = stop.record && { stopRecord: stop.record };
      return task({ id: taskId(id), slot, nodeId: nodeId("n2"), ...stopped, ...record });
    };
    const pausesAfter = async (...earlier: readonly Task[]) => {
      await using harness = new AgentHarness({ tasks: [...earlier, task()] });
      await harness.start();
      const seconds: number[] = [];
      while (seconds.length < 3) {
        harness.crash();
        const crashedAt = harness.clock.now();
        while (harness.running.length === 0) await harness.clock.advance(250);
        seconds.push(Math.round((harness.clock.now() - crashedAt) / 1_000));
      }
      return seconds;
    };
    t.strictSame(await pausesAfter(crashed("a", 2)), [0, 1, 2], "another slot");
    t.strictSame(await pausesAfter(crashed("a")), [16, 32, 60]);
    t.strictSame(await pausesAfter(crashed("a"), crashed("b")), [60, 60, 60]);
  });

  t.test("six consecutive quick failures fail the task", async (t) => {
    const program: MemoryHostOptions["program"] = (process) => process.exit(3);
    await using harness = new AgentHarness({ host: { program } });
    const agent = await harness.start();
    await harness.clock.advance(120_000);
    t.match(only(agent.statuses.get()), { phase: "failed", restarts: 5, exitCode: 3 });
    t.equal(harness.host.containers.length, 1, "the last container is kept for its logs");
    harness.setTasks(task({ desired: "stopped", stoppedAtIndex: 9 }));
    await harness.clock.advance(100);
    t.equal(harness.host.containers.length, 0);
    t.equal(
      only(agent.statuses.get()).phase,
      "failed",
      "still reported, because the leader counts failures",
    );
    harness.setTasks();
    await harness.clock.advance(100);
    t.strictSame(agent.statuses.get(), []);
  });

  t.test("a container that is removed or killed externally restarts within a second", async (t) => {
    await using harness = new AgentHarness();
    const agent = await harness.start();
    for (let i = 0; i < 8; i += 1) {
      await harness.clock.advance(1_500);
      if (i % 2 === 0) harness.host.remove(harness.running[0]?.id ?? "");
      else harness.crash(137);
      await harness.clock.advance(500);
      t.equal(harness.running.length, 1);
    }
    t.match(only(agent.statuses.get()), { phase: "running", restarts: 8 });
  });

  t.test("exit code 0 completes the task unless the policy always restarts", async (t) => {
    for (const condition of ["on-failure", "none"] as const) {
      const restart = { condition, delayMs: 0, windowMs: 0 };
      await using harness = new AgentHarness({ template: { restart } });
      const agent = await harness.start();
      harness.crash(0);
      await harness.clock.advance(60_000);
      t.match(only(agent.statuses.get()), { phase: "completed", restarts: 0, message: "" });
    }
  });

  t.test("an OOM kill is reported as such", async (t) => {
    await using harness = new AgentHarness();
    const agent = await harness.start();
    harness.host.crash(harness.running[0]?.id ?? "", 137, { isOomKilled: true });
    await harness.clock.advance(100);
    t.match(only(agent.statuses.get()).message, /more memory than its limit/);
  });

  t.test("a missing image is retried with backoff, then fails the task", async (t) => {
    await using harness = new AgentHarness({ template: { image: "nowhere:1" } });
    harness.host.missingImages.add("nowhere:1");
    const agent = await harness.start();
    t.match(only(agent.statuses.get()), { phase: "preparing", message: /nowhere:1/ });
    await harness.clock.advance(120_000);
    t.match(only(agent.statuses.get()), { phase: "failed", message: /nowhere:1/ });
  });

  t.test("an unreachable engine does not fail a command health check", async (t) => {
    const test: HealthCheckSpec["test"] = { kind: "command", argv: ["true"] };
    const eager = { ...healthCheck, test, intervalMs: 20_000, retries: 1 };
    await using harness = new AgentHarness({ template: { healthCheck: eager } });
    const agent = await harness.start();
    const [before] = harness.running;
    harness.host.isReachable = false;
    // Two probes fall within the outage, and the engine is back before the third.
    await harness.clock.advance(50_000);
    t.equal(only(agent.statuses.get()).phase, "running");
    harness.host.isReachable = true;
    await harness.clock.advance(10_000);
    t.strictSame(harness.running, [before]);
    t.match(only(agent.statuses.get()), { phase: "running", restarts: 0 });
  });

  t.test("health changes are reported while the engine is unreachable", async (t) => {
    await using harness = new AgentHarness({ template: { healthCheck } });
    const agent = await harness.start();
    await harness.clock.advance(1_000);
    t.match(only(agent.statuses.get()), { phase: "running", health: "healthy" });
    harness.host.isReachable = false;
    harness.probeResult = { kind: "failed", message: "Connection refused." };
    await harness.clock.advance(healthCheck.retries * healthCheck.intervalMs);
    const unhealthy = { phase: "running", health: "unhealthy", message: "Connection refused." };
    t.match(only(agent.statuses.get()), unhealthy);
    harness.probeResult = { kind: "passed" };
    await harness.clock.advance(healthCheck.intervalMs);
    t.match(only(agent.statuses.get()), { phase: "running", health: "healthy" });
  });

  t.test("hasListed stays false until the first successful listing", async (t) => {
    await using harness = new AgentHarness();
    const first = await harness.start();
    await first[Symbol.asyncDispose]();
    harness.host.isReachable = false;
    const agent = await harness.start();
    await harness.clock.advance(20_000);
    t.equal(agent.hasListed.get(), false);
    harness.host.isReachable = true;
    await harness.clock.advance(10_000);
    t.equal(agent.hasListed.get(), true);
    t.match(only(agent.statuses.get()), { phase: "running", restarts: 0 });
  });

  t.test(
    "a start interrupted by an engine outage is retried without counting a restart",
    async (t) => {
      await using harness = new AgentHarness({ host: { startDelayMs: 2_000 } });
      const agent = await harness.start();
      t.equal(only(agent.statuses.get()).phase, "starting");
      const phases = new Set<string>();
      agent.statuses.subscribe(() => phases.add(only(agent.statuses.get()).phase));
      harness.host.isReachable = false;
      await harness.clock.advance(20_000);
      harness.host.isReachable = true;
      await harness.clock.advance(20_000);
      t.match(only(agent.statuses.get()), { phase: "running", restarts: 0, message: "" });
      t.strictSame([...phases], ["running"], "the reported phase never regressed");
    },
  );

  t.test("restarts and phase never regress", async (t) => {
    const order = ["preparing", "starting", "running", "stopping", "completed"];
    let crashes = 0;
    const program: MemoryHostOptions["program"] = (process) => {
      crashes += 1;
      if (crashes < 4) process.exit(1);
    };
    await using harness = new AgentHarness({ host: { program, startDelayMs: 300 } });
    const agent = await harness.start();
    const seen: number[] = [];
    agent.statuses.subscribe(() => {
      for (const { restarts, phase } of agent.statuses.get()) {
        seen.push(restarts * 10 + order.indexOf(phase));
      }
    });
    await harness.clock.advance(20_000);
    harness.setTasks(task({ desired: "stopped", stoppedAtIndex: 4 }));
    await harness.clock.advance(20_000);
    t.strictSame(
      seen,
      seen.toSorted((a, b) => a - b),
    );
    t.ok(seen.includes(32) && seen.includes(33));
  });
});

t.test("a task that should stop", async (t) => {
  const stopped = task({ desired: "stopped", stoppedAtIndex: 3 });

  t.test("keeps running until it is drained", async (t) => {
    await using harness = new AgentHarness();
    const agent = await harness.start();
    harness.setTasks(stopped);
    await harness.clock.advance(5_000);
    t.equal(harness.running.length, 1);
    matchWhole(t, only(agent.statuses.get()), { phase: "stopping", endpoints: [{ target: 80 }] });
    harness.drained.set(new Set([stopped.id]));
    await harness.clock.advance(100);
    t.equal(harness.host.containers.length, 0);
    t.strictSame(agent.statuses.get(), []);
  });

  for (const [stopGracePeriodMs, latestMs] of [
    [1_000, 10_000],
    [60_000, 60_000],
  ] as const) {
    const condition = `with a grace period of ${stopGracePeriodMs / 1_000} s`;
    t.test(`${condition} is stopped after ${latestMs / 1_000} s at the latest`, async (t) => {
      await using harness = new AgentHarness({ template: { stopGracePeriodMs } });
      await harness.start();
      harness.setTasks(stopped);
      await harness.clock.advance(latestMs - 100);
      t.equal(harness.running.length, 1, "a request is in flight");
      await harness.clock.advance(200);
      t.equal(harness.host.containers.length, 0);
    });
  }

  t.test("gets its full grace period after a long drain", async (t) => {
    const program: MemoryHostOptions["program"] = (process) => process.onSignal(() => undefined);
    await using harness = new AgentHarness({
      host: { program },
      template: { stopGracePeriodMs: 60_000 },
    });
    await harness.start();
    harness.setTasks(stopped);
    await harness.clock.advance(59_000);
    harness.drained.set(new Set([stopped.id]));
    await harness.clock.advance(59_000);
    t.equal(harness.running.length, 1);
    await harness.clock.advance(2_000);
    t.equal(harness.host.containers.length, 0);
  });

  t.test("gets its stop signal and grace period, and is then killed", async (t) => {
    const signals: string[] = [];
    const program: MemoryHostOptions["program"] = (process) =>
      process.onSignal((signal) => signals.push(signal));
    const timing = { stopSignal: "SIGQUIT", stopGracePeriodMs: 4_000 };
    await using harness = new AgentHarness({ host: { program }, template: timing });
    await harness.start();
    harness.drained.set(new Set([stopped.id]));
    harness.setTasks(stopped);
    await harness.clock.advance(3_900);
    t.strictSame(signals, ["SIGQUIT"]);
    t.equal(harness.running.length, 1);
    await harness.clock.advance(200);
    t.equal(harness.host.containers.length, 0);
  });

  t.test("uses its stop settings even if its service was removed", async (t) => {
    const signals: string[] = [];
    const program: MemoryHostOptions["program"] = (process) =>
      process.onSignal((signal) => signals.push(signal));
    const timing = { stopSignal: "SIGQUIT", stopGracePeriodMs: 60_000 };
    await using harness = new AgentHarness({ host: { program }, template: timing });
    await harness.start();
    harness.drained.set(new Set([stopped.id]));
    const { state } = harness;
    state.set({ ...state.get(), services: new Map(), tasks: new Map([[stopped.id, stopped]]) });
    await harness.clock.advance(59_000);
    t.strictSame(signals, ["SIGQUIT"]);
    t.equal(harness.running.length, 1);
    await harness.clock.advance(2_000);
    t.equal(harness.host.containers.length, 0);
  });

  t.test("does not delay other tasks", async (t) => {
    const program: MemoryHostOptions["program"] = (process) => process.onSignal(() => undefined);
    await using harness = new AgentHarness({
      host: { program },
      template: { stopGracePeriodMs: 60_000 },
    });
    await harness.start();
    harness.drained.set(new Set([stopped.id]));
    harness.setTasks(stopped, task({ id: taskId("t2"), slot: 2 }));
    await harness.clock.advance(100);
    t.equal(harness.running.length, 2);
  });

  t.test("is stopped immediately if it is not in the cluster state", async (t) => {
    await using harness = new AgentHarness();
    await harness.start();
    harness.setTasks();
    await harness.clock.advance(100);
    t.equal(harness.host.containers.length, 0);
  });
});

t.test("a fenced-off task", async (t) => {
  t.test("is stopped immediately with a reason, and restarts when the lease returns", async (t) => {
    await using harness = new AgentHarness();
    const agent = await harness.start();
    await harness.clock.advance(1_000);
    matchWhole(t, agent.statuses.get(), [{ phase: "running", restarts: 0 }]);
    harness.fencedOff.set(new Set([taskId("t1")]));
    await harness.clock.advance(1_000);
    t.equal(harness.running.length, 0);
    await harness.clock.advance(60_000);
    t.equal(harness.running.length, 0, "it stays stopped");
    matchWhole(t, agent.statuses.get(), [
      { phase: "preparing", restarts: 1, endpoints: [], message: /lost contact with the quorum/ },
    ]);
    harness.fencedOff.set(new Set());
    await harness.clock.advance(1_000);
    matchWhole(t, agent.statuses.get(), [{ phase: "running", restarts: 1 }]);
    t.equal(harness.running.length, 1);
  });

  t.test("is not started until it has a lease", async (t) => {
    await using harness = new AgentHarness();
    harness.fencedOff.set(new Set([taskId("t1")]));
    const agent = await harness.start();
    await harness.clock.advance(30_000);
    t.equal(harness.running.length, 0);
    matchWhole(t, agent.statuses.get(), [{ phase: "preparing", restarts: 0, message: "" }]);
    harness.fencedOff.set(new Set());
    await harness.clock.advance(1_000);
    matchWhole(t, agent.statuses.get(), [{ phase: "running", restarts: 0 }]);
  });

  t.test("is stopped without waiting for its drain", async (t) => {
    await using harness = new AgentHarness({ template: { stopGracePeriodMs: 60_000 } });
    await harness.start();
    harness.setTasks(task({ desired: "stopped", stoppedAtIndex: 9 }));
    await harness.clock.advance(30_000);
    t.equal(harness.running.length, 1, "it is draining");
    harness.fencedOff.set(new Set([taskId("t1")]));
    await harness.clock.advance(500);
    t.equal(harness.running.length, 0);
  });
});

t.test("health", async (t) => {
  const failing: HealthProbeResult = {
    kind: "failed",
    message: "GET /healthz answered with status 500.",
  };

  t.test("is starting until the first pass, then healthy", async (t) => {
    await using harness = new AgentHarness({ template: { healthCheck } });
    harness.probeResult = failing;
    const agent = await harness.start();
    await harness.clock.advance(1_000);
    t.match(only(agent.statuses.get()), { phase: "running", health: "starting" });
    harness.probeResult = { kind: "passed" };
    await harness.clock.advance(500);
    t.match(only(agent.statuses.get()), { phase: "running", health: "healthy", restarts: 0 });
  });

  t.test("sinceMs is the time of the first passed check, not of the start", async (t) => {
    await using harness = new AgentHarness({ template: { healthCheck } });
    harness.probeResult = { kind: "failed", message: "503" };
    const agent = await harness.start();
    await harness.clock.advance(3_000);
    const startedAtMs = only(agent.statuses.get()).sinceMs;
    harness.probeResult = { kind: "passed" };
    await harness.clock.advance(10_000);
    const { health, sinceMs } = only(agent.statuses.get());
    t.equal(health, "healthy");
    t.ok(sinceMs >= startedAtMs + 3_000, "the `monitor` period starts there");
    t.ok(sinceMs < harness.clock.now() - 3_000, "and does not move while it is healthy");
  });

  t.test("an unhealthy container is reported, restarted and healthy again", async (t) => {
    const program: MemoryHostOptions["program"] = (process) => process.onSignal(() => undefined);
    const slow = { healthCheck, stopGracePeriodMs: 1_000 };
    await using harness = new AgentHarness({ template: slow, host: { program } });
    const agent = await harness.start();
    await harness.clock.advance(40_000);
    const [before] = harness.running;
    harness.probeResult = failing;
    await harness.clock.advance(3_100);
    t.match(only(agent.statuses.get()), {
      phase: "running",
      health: "unhealthy",
      restarts: 0,
      message: /status 500/,
    });
    harness.probeResult = { kind: "passed" };
    await harness.clock.advance(1_500);
    t.not(
      harness.running[0]?.id,
      before?.id,
      "the container is recreated, since its files may be the cause",
    );
    t.match(only(agent.statuses.get()), { phase: "running", health: "healthy", restarts: 1 });
  });

  t.test("with keep-unhealthy, an unhealthy container keeps running and can recover", async (t) => {
    await using harness = new AgentHarness({
      template: { healthCheck: { ...healthCheck, keepUnhealthy: true } },
    });
    const agent = await harness.start();
    await harness.clock.advance(3_000);
    const [before] = harness.running;
    harness.probeResult = { kind: "failed", message: "status 500" };
    await harness.clock.advance(120_000);
    matchWhole(t, agent.statuses.get(), [
      { phase: "running", health: "unhealthy", restarts: 0, message: "status 500" },
    ]);
    t.equal(harness.running[0]?.id, before?.id, "the same container");
    harness.probeResult = { kind: "passed" };
    await harness.clock.advance(3_000);
    matchWhole(t, agent.statuses.get(), [{ phase: "running", health: "healthy", restarts: 0 }]);
  });

  t.test("a paused container gets no traffic and is not restarted", async (t) => {
    await using harness = new AgentHarness({ template: { healthCheck } });
    const agent = await harness.start();
    await harness.clock.advance(5_000);
    t.match(only(agent.statuses.get()), { health: "healthy", message: "" });
    const [container] = harness.host.containers;
    harness.host.pause(container?.id ?? "");
    harness.probeResult = failing;
    await harness.clock.advance(600_000);
    const paused = only(agent.statuses.get());
    t.match(paused, { phase: "running", health: "starting", restarts: 0, message: /^paused/ });
    harness.host.pause(container?.id ?? "", false);
    harness.probeResult = { kind: "passed" };
    await harness.clock.advance(5_000);
    const again = only(agent.statuses.get());
    t.match(again, { health: "healthy", restarts: 0, message: "" });
    t.equal(again.containerId, paused.containerId);
  });

  t.test("a task that never passes its check eventually fails", async (t) => {
    await using harness = new AgentHarness({ template: { healthCheck } });
    harness.probeResult = failing;
    const agent = await harness.start();
    await harness.clock.advance(200_000);
    t.match(only(agent.statuses.get()), { phase: "failed", message: /unhealthy.*status 500/ });
    t.equal(harness.running.length, 0);
  });

  t.test("the image's check applies if the service has none", async (t) => {
    await using harness = new AgentHarness();
    const agent = await harness.start();
    const setHealth = async (status: "starting" | "healthy" | "unhealthy", message = "") => {
      harness.host.setImageHealth(harness.running[0]?.id ?? "", { status, message });
      await harness.clock.advance(0);
    };
    await setHealth("starting");
    t.match(only(agent.statuses.get()), { phase: "running", health: "starting" });
    await harness.clock.advance(20_000);
    await setHealth("healthy");
    const { health, sinceMs } = only(agent.statuses.get());
    t.strictSame({ health, sinceMs }, { health: "healthy", sinceMs: harness.clock.now() });
    await harness.clock.advance(20_000);
    await setHealth("unhealthy", "no response");
    await harness.clock.advance(1_000);
    t.match(only(agent.statuses.get()), { phase: "running", health: "none", restarts: 1 });
  });

  t.test("the image's check does not stop a container without a restart policy", async (t) => {
    await using harness = new AgentHarness({
      template: { restart: { condition: "none", delayMs: 0, windowMs: 0 } },
    });
    const agent = await harness.start();
    const [before] = harness.running;
    harness.host.setImageHealth(before?.id ?? "", { status: "unhealthy", message: "no response" });
    await harness.clock.advance(60_000);
    t.match(only(agent.statuses.get()), {
      health: "unhealthy",
      message: "no response",
      restarts: 0,
    });
    t.equal(harness.running[0]?.id, before?.id);
  });

  t.test("a command check runs inside the container", async (t) => {
    const commands: (readonly string[])[] = [];
    const exec: MemoryHostOptions["exec"] = (_request, argv) => {
      commands.push(argv);
      return { exitCode: 0, output: "" };
    };
    const test: HealthCheckSpec["test"] = { kind: "command", argv: ["pg_isready"] };
    await using harness = new AgentHarness({
      host: { exec },
      template: { healthCheck: { ...healthCheck, test } },
    });
    const agent = await harness.start();
    t.strictSame(commands[0], ["pg_isready"]);
    t.equal(only(agent.statuses.get()).health, "healthy");
  });
});

t.test("the engine is reported down after a long outage, until it responds", async (t) => {
  await using harness = new AgentHarness();
  const agent = await harness.start();
  await harness.clock.advance(60_000);
  t.equal(agent.isEngineDown.get(), false);
  harness.host.isReachable = false;
  await harness.clock.advance(10_000);
  t.equal(agent.isEngineDown.get(), false, "a short outage may be an engine restart");
  for (let s = 0; s < 30 && !agent.isEngineUnreachable.get(); s += 1)
    await harness.clock.advance(1_000);
  t.strictSame([agent.isEngineUnreachable.get(), agent.isEngineDown.get()], [true, false]);
  await harness.clock.advance(60_000);
  t.equal(agent.isEngineDown.get(), true);
  harness.host.isReachable = true;
  await harness.clock.advance(10_000);
  t.strictSame([agent.isEngineUnreachable.get(), agent.isEngineDown.get()], [false, false]);
});

t.test("an engine event ends the backoff after an outage", async (t) => {
  await using harness = new AgentHarness();
  const agent = await harness.start();
  harness.host.isReachable = false;
  await harness.clock.advance(60_000);
  t.equal(agent.isEngineDown.get(), true);
  harness.host.isReachable = true;
  harness.crash();
  await harness.clock.advance(10);
  t.equal(agent.isEngineDown.get(), false);
});

t.test("holdsVolumes stays set while a task is restarting or has failed", async (t) => {
  const mounts = [{ kind: "volume", target: "/data", readOnly: false } as const];
  await using harness = new AgentHarness({ template: { mounts } });
  const agent = await harness.start();
  await harness.clock.advance(100);
  const seen = new Set<string>();
  for (let step = 0; step < 60; step += 1) {
    if (harness.running.length > 0) harness.crash();
    await harness.clock.advance(500);
    const { phase, holdsVolumes } = only(agent.statuses.get());
    seen.add(`${phase} ${holdsVolumes}`);
  }
  t.strictSame([...seen].sort(), ["failed true", "preparing true", "running true"]);
});
