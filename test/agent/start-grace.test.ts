import t from "tap";
import type { HealthCheckSpec } from "../../src/model/spec/index.ts";
import { startDeadlineMs } from "../../src/model/spec/start-deadline.ts";
import { serviceSpec } from "../builders.ts";
import { AgentHarness } from "./harness.ts";

const healthCheck: HealthCheckSpec = {
  test: { kind: "tcp", port: 80 },
  intervalMs: 5_000,
  timeoutMs: 30_000,
  retries: 3,
  startPeriodMs: 0,
  startIntervalMs: 5_000,
};

for (const [source, template] of Object.entries({ file: { healthCheck }, image: {} })) {
  const deadlineMs = startDeadlineMs(serviceSpec(), template);
  const report = (harness: AgentHarness, status: "healthy" | "unhealthy") => {
    harness.probeResult =
      status === "healthy" ? { kind: "passed" } : { kind: "failed", message: "no" };
    for (const { id } of harness.running)
      harness.host.setImageHealth(id, { status, message: "no" });
  };
  const startFailing = async (harness: AgentHarness) => {
    report(harness, "unhealthy");
    const agent = await harness.start();
    report(harness, "unhealthy");
    return () => agent.statuses.get()[0];
  };

  t.test(
    `a slow start may exceed the retries of the ${source}'s check until its first pass`,
    async (t) => {
      await using harness = new AgentHarness({ template });
      const status = await startFailing(harness);
      await harness.clock.advance(40_000);
      t.match(status(), { health: "unhealthy", isInStartGrace: true, restarts: 0 });
      report(harness, "healthy");
      await harness.clock.advance(6_000);
      t.match(status(), { health: "healthy", restarts: 0 });
      report(harness, "unhealthy");
      await harness.clock.advance(20_000);
      t.equal(status()?.restarts, 1);
    },
  );

  t.test(
    `a container that never passes the ${source}'s check is restarted at the deadline`,
    async (t) => {
      await using harness = new AgentHarness({ template });
      const status = await startFailing(harness);
      await harness.clock.advance(deadlineMs - 1_000);
      t.equal(status()?.restarts, 0);
      await harness.clock.advance(35_000);
      t.ok(status()?.restarts);
    },
  );
}
