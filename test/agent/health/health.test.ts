import t from "tap";
import {
  applyImageHealth,
  applyProbeResult,
  type ContainerHealth,
  probeDelayMs,
} from "../../../src/agent/health/health.ts";
import { health, healthCheck } from "../containers.ts";

const spec = { ...healthCheck, startPeriodMs: 3_000 };
const failedAt = (now: number, before: ContainerHealth) =>
  applyProbeResult(spec, before, { kind: "failed", message: "no" }, { now, startedAtMs: 1_000 });
const passedAt = (now: number, before: ContainerHealth) =>
  applyProbeResult(spec, before, { kind: "passed" }, { now, startedAtMs: 1_000 });
const healthy = health("healthy", { healthySinceMs: 2_000 });

t.test("failures within the start period do not count", async (t) => {
  t.equal(failedAt(3_999, health("starting")).startPeriodFailures, 1);
  t.equal(failedAt(4_000, health("starting")).startPeriodFailures, 0);
});

const failure = { reason: "probe_failed", message: "no", details: {}, output: undefined } as const;

t.test(
  "tracks the healthy time from the first pass until the container is unhealthy",
  async (t) => {
    t.strictSame(passedAt(5_000, failedAt(4_000, healthy)), healthy);
    const unhealthy = failedAt(5_000, failedAt(4_000, healthy));
    t.strictSame(unhealthy, {
      ...healthy,
      health: "unhealthy",
      ...failure,
      consecutiveFailures: 2,
      wasHealthyForMs: 3_000,
    });
    t.strictSame(failedAt(6_000, unhealthy), { ...unhealthy, consecutiveFailures: 3 });
    t.strictSame(passedAt(7_000, unhealthy), { ...healthy, healthySinceMs: 7_000 });
  },
);

t.test("tracks the healthy time for the image's check too", async (t) => {
  t.strictSame(applyImageHealth({ status: "healthy", message: "no" }, healthy, 5_000), healthy);
  const unhealthy = applyImageHealth({ status: "unhealthy", message: "no" }, healthy, 5_000);
  t.strictSame(unhealthy, health("unhealthy", { ...failure, wasHealthyForMs: 3_000 }));
  t.strictSame(applyImageHealth({ status: "unhealthy", message: "still" }, unhealthy, 6_000), {
    ...unhealthy,
    message: "still",
  });
  t.strictSame(applyImageHealth({ status: "healthy", message: "" }, unhealthy, 2_000), healthy);
});

t.test(
  "a starting container's probe delay backs off to the shorter of its two intervals",
  async (t) => {
    const listDelays = (startIntervalMs: number) =>
      [0, 1, 2, 50].map((consecutiveFailures) =>
        probeDelayMs({ ...spec, startIntervalMs }, health("starting", { consecutiveFailures })),
      );
    t.strictSame(listDelays(5_000), [250, 500, 1_000, 1_000]);
    t.strictSame(listDelays(600), [250, 500, 600, 600]);
    t.equal(probeDelayMs(spec, healthy), 1_000);
  },
);
