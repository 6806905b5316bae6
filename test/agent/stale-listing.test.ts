import t from "tap";
import { taskId } from "../../src/lib/index.ts";
import type { HealthCheckSpec } from "../../src/model/spec/index.ts";
import { task } from "../builders.ts";
import { AgentHarness, only } from "./harness.ts";

t.test("a task whose container started during a listing is not reported as gone", async (t) => {
  await using harness = new AgentHarness({ host: { startDelayMs: 50 } });
  harness.pullMs = 200;
  const agent = await harness.start();
  await harness.clock.advance(100); // The image is being pulled.
  harness.listMs = 400;
  harness.drained.set(new Set()); // Wakes the agent.
  await harness.clock.advance(250); // The container is running, and the listing is still in flight.
  t.equal(harness.running.length, 1, "it is running");
  harness.setTasks(task({ desired: "stopped", stoppedAtIndex: 6 })); // As after an update, a scale-down or a removal.
  await harness.clock.advance(200); // The listing arrives.
  t.equal(harness.running.length, 1, "it is still draining");
  t.strictSame(
    agent.statuses.get().map(({ taskId: id, phase }) => `${id} ${phase}`),
    [`${taskId("t1")} stopping`],
    "it is reported as stopping",
  );
  harness.drained.set(new Set([taskId("t1")]));
  await harness.clock.advance(2_000);
  t.equal(harness.running.length, 0, "it stops once it is drained");
  t.strictSame(agent.statuses.get(), [], "and only then leaves the report");
});

t.test("a task is reported as failed only after its container has stopped", async (t) => {
  const healthCheck: HealthCheckSpec = {
    test: { kind: "http", port: 80, path: "/" },
    intervalMs: 1_000,
    timeoutMs: 500,
    retries: 1,
    startPeriodMs: 0,
    startIntervalMs: 500,
  };
  const restart = { condition: "any", maxAttempts: 0, delayMs: 0, windowMs: 0 } as const;
  await using harness = new AgentHarness({
    template: { healthCheck, restart, stopGracePeriodMs: 20_000 },
    host: { program: ({ onSignal }) => onSignal(() => undefined) }, // Slow to shut down.
  });
  const agent = await harness.start();
  await harness.clock.advance(2_000);
  harness.probeResult = { kind: "failed", message: "status 500" };
  await harness.clock.advance(10_000);
  t.equal(harness.running.length, 1, "it is in its grace period");
  t.equal(only(agent.statuses.get()).phase, "stopping", "its slot is not free yet");
  await harness.clock.advance(20_000);
  t.equal(harness.running.length, 0);
  t.match(only(agent.statuses.get()), { phase: "failed", message: /unhealthy.*status 500/ });
});
