import t from "tap";
import type { HealthProbeResult } from "../../../src/agent/health/health.ts";
import { HealthMonitor, type HealthTarget } from "../../../src/agent/health/health-monitor.ts";
import { FakePauses } from "../../features/volumes/fake-pauses.ts";
import { endpoint, health, healthCheck } from "../containers.ts";
import { WatchedClock } from "../watched-clock.ts";

const address = "127.0.0.1";

/** Creates a monitor whose probe results are controlled by `behaviour`. */
function createMonitor(...targets: readonly HealthTarget[]) {
  const clock = new WatchedClock();
  const behaviour = { open: [30_080], takesMs: 0, output: "", isPaused: false };
  const pauses = Object.assign(new FakePauses(), { overlaps: () => behaviour.isPaused });
  const probed: unknown[] = [];
  const probedAtMs: number[] = [];
  const changedAtMs: number[] = [];
  const probe = async (
    probeTarget: { readonly port: number },
    options: { readonly signal: AbortSignal },
  ): Promise<HealthProbeResult> => {
    probed.push(probeTarget);
    probedAtMs.push(clock.monotonic());
    await clock.sleep(behaviour.takesMs, options);
    return behaviour.open.includes(probeTarget.port)
      ? { kind: "passed" }
      : { kind: "failed", message: "no" };
  };
  const monitor = new HealthMonitor({
    clock,
    probes: { http: probe, tcp: probe },
    runtime: { exec: async () => ({ exitCode: 2, output: behaviour.output }), pauses },
    onChange: () => changedAtMs.push(clock.monotonic()),
  });
  monitor.watch(targets);
  return { clock, monitor, behaviour, probed, probedAtMs, changedAtMs };
}

function checkTarget(test = healthCheck.test, host = "a.example"): HealthTarget {
  return {
    containerId: "a",
    spec: { ...healthCheck, test },
    startedAtMs: 1_000_000,
    endpoints: [endpoint(79), endpoint(80)],
    host,
  };
}

function portTarget(...ports: readonly number[]) {
  return { containerId: "a", startedAtMs: 1_000_000, ports: ports.map(endpoint), hasUdp: false };
}

t.test("probes the check's port at its interval, and notifies only on changes", async (t) => {
  const { clock, behaviour, probed, probedAtMs, changedAtMs } = createMonitor(checkTarget());
  await clock.advance(1_000);
  behaviour.open = [];
  await clock.advance(3_000);
  t.strictSame(probed[0], { address, port: 30_080 });
  t.strictSame(probedAtMs, [0, 1_000, 2_000, 3_000, 4_000]);
  t.strictSame(changedAtMs, [0, 3_000]);
});

t.test("a probe that fails during the pause of a backup does not count", async (t) => {
  const { clock, monitor, behaviour } = createMonitor(checkTarget());
  await clock.advance(1_000);
  Object.assign(behaviour, { open: [], isPaused: true });
  await clock.advance(10_000);
  t.equal(monitor.healthOf("a")?.health, "healthy");
  behaviour.isPaused = false;
  await clock.advance(10_000);
  t.equal(monitor.healthOf("a")?.health, "unhealthy");
});

t.test("an image's check that fails during the pause of a backup does not count", async (t) => {
  const target = { containerId: "a", startedAtMs: 1_000_000 };
  const { monitor } = createMonitor({ ...target, imageHealth: { status: "healthy", message: "" } });
  const failed = { status: "unhealthy", message: "no" } as const;
  monitor.watch([{ ...target, imageHealth: { ...failed, isInconclusive: true } }]);
  t.equal(monitor.healthOf("a")?.health, "healthy");
  monitor.watch([{ ...target, imageHealth: failed }]);
  t.equal(monitor.healthOf("a")?.health, "unhealthy");
});

t.test("a changed host applies from the next probe", async (t) => {
  const test = { kind: "http", port: 80, path: "/up" } as const;
  const { clock, monitor, probed } = createMonitor(checkTarget(test));
  monitor.watch([checkTarget(test, "b.example")]);
  await clock.advance(1_000);
  t.strictSame(
    probed,
    ["a.example", "b.example"].map((host) => ({ address, port: 30_080, path: "/up", host })),
  );
});

t.test("a check of an unexposed port fails with a hint", async (t) => {
  const { clock, monitor } = createMonitor(checkTarget({ kind: "tcp", port: 81 }));
  await clock.advance(0);
  t.equal(
    monitor.healthOf("a")?.message,
    'Health check port 81 is not exposed. Add it to "expose" in the Compose file.',
  );
});

t.test("a failed command's message has its output, truncated to 500 characters", async (t) => {
  const { clock, monitor, behaviour } = createMonitor(
    checkTarget({ kind: "command", argv: ["check"] }),
  );
  const first = "The command ended with exit code 2.";
  for (const [output, message] of [
    ["", first],
    ["\n sick\n\tand tired \n", `${first} sick and tired`],
    ["x".repeat(600), `${`${first} `.padEnd(499, "x")}…`],
    [`Error: sick\n${"    at frame\n".repeat(50)}`, `${first} Error: sick`],
  ] as const) {
    behaviour.output = output;
    await clock.advance(1_000);
    t.equal(monitor.healthOf("a")?.message, message);
  }
});

t.test("a probe fails at its timeout", async (t) => {
  const { clock, monitor, behaviour } = createMonitor();
  behaviour.takesMs = 60_000;
  monitor.watch([checkTarget()]);
  await clock.advance(499);
  t.strictSame(monitor.healthOf("a"), health("starting"));
  await clock.advance(1);
  t.equal(monitor.healthOf("a")?.message, "Timed out after 0.5 s.");
});

t.test("a cancelled probe does not count as a failure", async (t) => {
  const { clock, monitor, behaviour, changedAtMs } = createMonitor(checkTarget());
  behaviour.takesMs = 60_000;
  await clock.advance(2_600); // The second of two allowed failures is in flight.
  monitor.watch([]);
  await clock.advance(5_000);
  t.strictSame(changedAtMs, [0]);
});

t.test("image health keeps its state across listings", async (t) => {
  const target = {
    containerId: "a",
    startedAtMs: 0,
    imageHealth: { status: "healthy", message: "" },
  } as const;
  const { clock, monitor } = createMonitor(target);
  await clock.advance(5_000);
  monitor.watch([target]);
  t.strictSame(monitor.healthOf("a"), health("healthy", { healthySinceMs: 1_000_000 }));
});

t.test("a closed port is probed with backoff up to 1 s, and notifies once", async (t) => {
  const { clock, monitor, probedAtMs, changedAtMs } = createMonitor(portTarget(81));
  monitor.watch([portTarget(81)]);
  await clock.advance(3_500);
  t.strictSame(probedAtMs, [0, 100, 300, 700, 1_500, 2_500, 3_500]);
  t.strictSame(changedAtMs, [0]);
});

t.test("waits ten seconds for the remaining ports after the first one opens", async (t) => {
  const { clock, behaviour, changedAtMs } = createMonitor(portTarget(81, 82, 83));
  await clock.advance(1_000);
  behaviour.open = [30_081];
  await clock.advance(1_000);
  behaviour.open = [30_082];
  await clock.advance(11_000);
  t.strictSame(changedAtMs, [0, 1_500, 2_500, 11_500]);
});

t.test("a port that does not respond within a second counts as closed", async (t) => {
  const { clock, monitor, behaviour, changedAtMs } = createMonitor();
  behaviour.takesMs = 60_000;
  monitor.watch([portTarget(80)]);
  await clock.advance(1_000);
  t.strictSame([monitor.healthOf("a")?.health, changedAtMs], ["starting", [1_000]]);
});

for (const [kind, target] of [
  ["a check", checkTarget()],
  ["a port", portTarget(81)],
] as const) {
  t.test(`removing ${kind} leaves no state or timers`, async (t) => {
    const [dropped, disposed] = [createMonitor(target), createMonitor(target)];
    dropped.monitor.watch([]);
    await disposed.monitor[Symbol.asyncDispose]();
    for (const { clock, monitor, changedAtMs } of [dropped, disposed]) {
      await clock.advance(0);
      t.strictSame([monitor.healthOf("a"), clock.sleepers, changedAtMs], [undefined, 0, []]);
    }
  });
}

t.test("disposal waits for an in-flight probe", async (t) => {
  const clock = new WatchedClock();
  const probe = async (): Promise<HealthProbeResult> => {
    await clock.sleep(70, new AbortController());
    return { kind: "passed" };
  };
  const runtime = { exec: async () => ({ exitCode: 0, output: "" }) };
  const monitor = new HealthMonitor({
    clock,
    runtime,
    probes: { http: probe, tcp: probe },
    onChange: () => undefined,
  });
  monitor.watch([checkTarget()]);
  const endedAtMs = monitor[Symbol.asyncDispose]().then(() => clock.monotonic());
  await clock.advance(100);
  t.equal(await endedAtMs, 70);
});
