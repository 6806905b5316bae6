import t from "tap";
import type { ServiceLoadReport } from "../../../src/features/autoscale/index.ts";
import { resolveScalingPolicy } from "../../../src/features/autoscale/policy.ts";
import { sampleService } from "../../../src/features/autoscale/sample.ts";
import { Scaler } from "../../../src/features/autoscale/scaler.ts";
import { nodeId } from "../../../src/lib/index.ts";
import { task, template } from "../../builders.ts";
import { reportEntry, taskStatus } from "../../model/state/reports.ts";
import { clusterWith, scaledTo, times, up, web, webIn } from "./services.ts";

const autoscale = { min: 1, max: 12, cpuPercent: 50, memoryPercent: 50, ...times };
const requested = template({ reservations: { cpuMillis: 200, memoryBytes: 200 } });

type Usage = Pick<ServiceLoadReport, "cpuMillis" | "memory">;

/** Runs the autoscaler from two replicas. With the default pod, each has a target of 100 of both. */
function settledReplicas(usageOf: (replicas: number) => Usage, pod = requested): number {
  let state = scaledTo(
    2,
    clusterWith(up({ ...autoscale, concurrency: undefined }, { template: pod })),
  );
  const observations = {
    members: new Map(),
    reports: new Map([reportEntry("n1", { tasks: [taskStatus({ taskId: task().id })] })]),
  };
  const sampleAt = (atMs: number, replicas: number) => {
    const report = { [web]: { concurrency: 0, isUsed: false, ...usageOf(replicas) } };
    const reports = new Map([[nodeId("n1"), report]]);
    return sampleService({ state, observations, reports, atMs }, webIn(state), [task()]);
  };
  let replicas = 2;
  const scaler = new Scaler(resolveScalingPolicy(autoscale, pod), sampleAt(0, replicas));
  for (let atMs = 200; atMs < 20_000; atMs += 200) {
    replicas = scaler.decide(sampleAt(atMs, replicas)).replicas;
    state = scaledTo(replicas, state);
  }
  return replicas;
}

const shared = (cpuMillis: number, bytes: number) => (replicas: number) => ({
  cpuMillis,
  memory: { bytes, replicas },
});

t.test("the metric that needs the most replicas wins", async (t) => {
  t.equal(settledReplicas(shared(100, 500)), 5);
  t.equal(settledReplicas(shared(700, 500)), 7);
  t.equal(settledReplicas(shared(10, 150)), 2);
  t.equal(settledReplicas(shared(10, 50)), 1);
});

t.test("memory within the tolerance does not prolong a scale-up by CPU", async (t) => {
  const usageOf = (replicas: number) => ({
    cpuMillis: 400,
    memory: { bytes: 105 * replicas, replicas },
  });
  t.equal(settledReplicas(usageOf), 4);
});

t.test("the memory of a rollout's extra replica causes no scale-up", async (t) => {
  t.equal(
    settledReplicas(() => ({ cpuMillis: 0, memory: { bytes: 270, replicas: 3 } })),
    2,
  );
});

t.test("without a memory request, CPU scales up but not down", async (t) => {
  const pod = template({ reservations: { cpuMillis: 200 } });
  t.equal(settledReplicas(shared(400, 5_000), pod), 4);
  t.equal(settledReplicas(shared(10, 5_000), pod), 2);
});
