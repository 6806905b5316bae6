import t from "tap";
import type { HealthCheckSpec } from "../../src/model/spec/index.ts";
import { startDeadlineMs } from "../../src/model/spec/start-deadline.ts";
import { serviceSpec } from "../builders.ts";
import { Rig } from "./rig.ts";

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
  const report = (rig: Rig, status: "healthy" | "unhealthy") => {
    rig.probeResult = status === "healthy" ? { kind: "passed" } : { kind: "failed", message: "no" };
    for (const { id } of rig.running) rig.machine.setImageHealth(id, { status, message: "no" });
  };
  const startFailing = async (rig: Rig) => {
    report(rig, "unhealthy");
    const agent = await rig.start();
    report(rig, "unhealthy");
    return () => agent.statuses.get()[0];
  };

  t.test(
    `a slow start may exceed the retries of the ${source}'s check until its first pass`,
    async (t) => {
      await using rig = new Rig({ template });
      const status = await startFailing(rig);
      await rig.clock.advance(40_000);
      t.match(status(), { health: "unhealthy", isInStartGrace: true, restarts: 0 });
      report(rig, "healthy");
      await rig.clock.advance(6_000);
      t.match(status(), { health: "healthy", restarts: 0 });
      report(rig, "unhealthy");
      await rig.clock.advance(20_000);
      t.equal(status()?.restarts, 1);
    },
  );

  t.test(
    `a container that never passes the ${source}'s check is restarted at the deadline`,
    async (t) => {
      await using rig = new Rig({ template });
      const status = await startFailing(rig);
      await rig.clock.advance(deadlineMs - 1_000);
      t.equal(status()?.restarts, 0);
      await rig.clock.advance(35_000);
      t.ok(status()?.restarts);
    },
  );
}
