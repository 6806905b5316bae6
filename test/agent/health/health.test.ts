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
const well = health("healthy", { healthySinceMs: 2_000 });

t.test("failures within the start period do not count", async (t) => {
  t.equal(failedAt(3_999, health("starting")).excusedFailures, 1);
  t.equal(failedAt(4_000, health("starting")).excusedFailures, 0);
});

const failure = { reason: "probe_failed", message: "no", details: {}, output: undefined } as const;

t.test(
  "tracks the healthy time from the first pass until the container is unhealthy",
  async (t) => {
    t.strictSame(passedAt(5_000, failedAt(4_000, well)), well);
    const sick = failedAt(5_000, failedAt(4_000, well));
    t.strictSame(sick, {
      ...well,
      health: "unhealthy",
      ...failure,
      failuresInARow: 2,
      wasHealthyForMs: 3_000,
    });
    t.strictSame(failedAt(6_000, sick), { ...sick, failuresInARow: 3 });
    t.strictSame(passedAt(7_000, sick), { ...well, healthySinceMs: 7_000 });
  },
);

t.test("tracks the healthy time for the image's check too", async (t) => {
  t.strictSame(applyImageHealth({ status: "healthy", message: "no" }, well, 5_000), well);
  const sick = applyImageHealth({ status: "unhealthy", message: "no" }, well, 5_000);
  t.strictSame(sick, health("unhealthy", { ...failure, wasHealthyForMs: 3_000 }));
  t.strictSame(applyImageHealth({ status: "unhealthy", message: "still" }, sick, 6_000), {
    ...sick,
    message: "still",
  });
  t.strictSame(applyImageHealth({ status: "healthy", message: "" }, sick, 2_000), well);
});

t.test(
  "a starting container's probe delay backs off to the shorter of its two intervals",
  async (t) => {
    const pausesOf = (startIntervalMs: number) =>
      [0, 1, 2, 50].map((failuresInARow) =>
        probeDelayMs({ ...spec, startIntervalMs }, health("starting", { failuresInARow })),
      );
    t.strictSame(pausesOf(5_000), [250, 500, 1_000, 1_000]);
    t.strictSame(pausesOf(600), [250, 500, 600, 600]);
    t.equal(probeDelayMs(spec, well), 1_000);
  },
);
