import { type ContainerHealth, startingHealth } from "../../src/agent/health/health.ts";
import { type Container, containerLabels } from "../../src/agent/runtime/index.ts";
import { emptyTaskRecord, type TaskRecord } from "../../src/agent/task-record.ts";
import { taskId } from "../../src/lib/index.ts";
import type { HealthCheckSpec, PodContainer, TaskTemplate } from "../../src/model/spec/index.ts";
import { template } from "../builders.ts";

/** Builders for containers, task records and health states. By default they belong to task `t1`. */

type Exited = Extract<Container["state"], { readonly kind: "exited" }>;

export const noRestart = { condition: "none", delayMs: 0, windowMs: 0 } as const;

export const healthCheck: HealthCheckSpec = {
  test: { kind: "tcp", port: 80 },
  intervalMs: 1_000,
  timeoutMs: 500,
  retries: 2,
  startPeriodMs: 0,
  startIntervalMs: 5_000,
};

export function container(
  id: string,
  {
    name,
    restarts = 0,
    ...rest
  }: Partial<Container> & { readonly name?: string; readonly restarts?: number } = {},
): Container {
  const named = name === undefined ? {} : { [containerLabels.container]: name };
  const labels = { [containerLabels.restarts]: String(restarts), ...named };
  return {
    id,
    taskId: taskId("t1"),
    labels,
    state: upSince(100),
    endpoints: [],
    hostPorts: [],
    ...rest,
  };
}

/** Builds a pod container whose id is its name. */
export function podContainer(name: string, state: Container["state"] = upSince(100)): Container {
  return container(name, { name, state });
}

export function upSince(startedAtMs: number) {
  return { kind: "running", startedAtMs } as const;
}

export function exited(exitCode: number, overrides: Partial<Exited> = {}): Exited {
  return {
    kind: "exited",
    exitCode,
    finishedAtMs: 500,
    isOomKilled: false,
    error: "",
    ...overrides,
  };
}

export function endpoint(target: number): Container["endpoints"][number] {
  return { target, address: "127.0.0.1", port: 30_000 + target };
}

export function record(
  overrides: Partial<TaskRecord> = {},
  history: Partial<TaskRecord["history"]> = {},
): TaskRecord {
  return { ...emptyTaskRecord, history: { ...emptyTaskRecord.history, ...history }, ...overrides };
}

export function health(
  health: ContainerHealth["health"],
  overrides: Partial<ContainerHealth> = {},
): ContainerHealth {
  return { ...startingHealth, health, ...overrides };
}

/** Builds a pod of `web` and these containers, which default to sidecars. */
export function podTemplate(others: Readonly<Record<string, Partial<PodContainer>>>): TaskTemplate {
  const { pod: _, ...plain } = template();
  const named = Object.entries(others).map(
    ([name, overrides]): PodContainer => ({
      ...plain,
      role: "companion",
      name,
      image: `${name}:1`,
      ...overrides,
    }),
  );
  return template({ pod: { main: "web", others: named } });
}
