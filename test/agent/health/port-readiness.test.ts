import t from "tap";
import type { HealthProbeResult } from "../../../src/agent/health/health.ts";
import { PortReadinessMonitor } from "../../../src/agent/health/port-readiness.ts";
import { task } from "../../builders.ts";
import { AgentHarness, only } from "../harness.ts";
import { VirtualClock } from "../virtual-clock.ts";

const refused: HealthProbeResult = { kind: "failed", message: "connect ECONNREFUSED" };

/** Monitors one container, started `ageMs` ago, whose open ports the test controls. */
function createMonitor(
  targets: readonly number[],
  { ageMs = 0, hasUdp = false, listening = [] as readonly number[] } = {},
) {
  const clock = new VirtualClock();
  const open = new Set(listening);
  let probeCount = 0;
  const tcp = async ({ port }: { readonly port: number }): Promise<HealthProbeResult> => {
    probeCount += 1;
    return open.has(port) ? { kind: "passed" } : refused;
  };
  const watch = new PortReadinessMonitor({ probes: { tcp }, clock, onChange: () => undefined });
  const ports = targets.map((port) => ({ target: port, address: "127.0.0.1", port }));
  watch.watch([{ containerId: "c1", startedAtMs: clock.now() - ageMs, ports, hasUdp }]);
  return { clock, open, watch, probeCount: () => probeCount };
}

t.test("a container is ready once its port accepts connections", async (t) => {
  const { clock, open, watch, probeCount } = createMonitor([80]);
  t.match(watch.healthOf("c1"), { health: "starting" });
  await clock.advance(12_000);
  t.match(watch.healthOf("c1"), { health: "starting", message: /does not listen yet on port 80/ });
  open.add(80);
  await clock.advance(1_000);
  const { health, healthySinceMs = 0 } = watch.healthOf("c1") ?? {};
  t.equal(health, "none");
  t.ok(healthySinceMs > clock.now() - 1_000, "healthySinceMs is that moment");
  const before = probeCount();
  await clock.advance(60_000);
  t.equal(probeCount(), before, "it is not probed again");
});

t.test("ports that open on demand delay readiness by only the grace period", async (t) => {
  const { clock, open, watch } = createMonitor([21, 21_100]);
  await clock.advance(30_000);
  open.add(21);
  await clock.advance(5_000);
  t.match(watch.healthOf("c1"), { health: "starting", message: /port 21100/ });
  await clock.advance(7_000);
  t.match(watch.healthOf("c1"), { health: "none" });
});

t.test("a container with UDP ports becomes ready without an open TCP port", async (t) => {
  const { clock, watch } = createMonitor([53], { hasUdp: true });
  await clock.advance(5_000);
  t.match(watch.healthOf("c1"), { health: "starting" });
  await clock.advance(7_000);
  t.match(watch.healthOf("c1"), { health: "none" });
});

t.test("an adopted container keeps its traffic until a probe fails", async (t) => {
  const { clock, watch } = createMonitor([80], { ageMs: 60_000 });
  t.equal(watch.healthOf("c1"), undefined);
  await clock.advance(100);
  t.match(watch.healthOf("c1"), { health: "starting" });
});

t.test("an adopted container with an unused port is ready immediately", async (t) => {
  for (const options of [{ listening: [80] }, { hasUdp: true }]) {
    const { clock, watch } = createMonitor([80, 443], { ageMs: 60_000, ...options });
    await clock.advance(0);
    t.match(watch.healthOf("c1"), { health: "none" });
  }
});

t.test("a task without a health check serves once its published port listens", async (t) => {
  await using harness = new AgentHarness({ ingress: [{ host: "a.example", path: "/", port: 80 }] });
  harness.probeResult = refused;
  const agent = await harness.start();
  await harness.clock.advance(5_000);
  t.match(only(agent.statuses.get()), {
    phase: "running",
    health: "starting",
    message: /does not listen yet on port 80/,
  });
  harness.probeResult = { kind: "passed" };
  await harness.clock.advance(1_000);
  const status = only(agent.statuses.get());
  t.match(status, { phase: "running", health: "none", message: "" });
  t.ok(status.sinceMs >= harness.clock.now() - 1_000);
});

t.test("jobs and unexposed services do not wait for a port", async (t) => {
  const ingress = [{ host: "a.example", path: "/", port: 80 }];
  for (const options of [{ ingress, tasks: [task({ run: 1 })] }, {}]) {
    await using harness = new AgentHarness(options);
    harness.probeResult = refused;
    const agent = await harness.start();
    await harness.clock.advance(1_000);
    t.match(only(agent.statuses.get()), { phase: "running", health: "none" });
  }
});
