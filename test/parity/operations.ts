// What users and failures do to a workload, and what users then see.

import { simulateGroups } from "../../src/features/replication/what-if/simulate-groups.ts";
import { assert } from "../../src/lib/index.ts";
import type { Task } from "../../src/model/state/index.ts";
import type { Settings, Workload } from "./workload.ts";

/** Updates whose failure is known before any replica stops. */
export const unstartable = {
  "a missing image": { image: "missing:1" },
  "500 CPUs": { cpus: 500 },
} satisfies Record<string, Settings>;

export const neverReady: Settings = { image: "hangs:1" };

/** Makes every kind stop one replica at a time before it starts the successor. */
export function stopFirst({ kind }: Workload): Settings {
  const strategy = { rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } };
  return {
    deploy: { update_config: { order: "stop-first" } },
    ...(kind === "Deployment" && { spec: { strategy } }),
    ...(kind === "StatefulSet" && { spec: { podManagementPolicy: "Parallel" } }),
  };
}

export function firstServing(web: Workload): Task {
  const [task] = web.serving();
  assert(task !== undefined, "a replica serves");
  return task;
}

export function deleteReplica({ cluster }: Workload, { service, id }: Task, isForced = false) {
  cluster.submit({ kind: "stop_task", service, taskId: id, isForced, nowMs: cluster.now });
}

export function rollBack({ cluster, key }: Workload): void {
  cluster.submit({ kind: "roll_back_service", service: key, nowMs: cluster.now });
}

/** The reason codes that `why`, events and alerts are built from. */
export function waitsOf({ api, key }: Workload): string[] {
  return [
    ...new Set(
      api.deps
        .facts()
        .pending.get(key)
        ?.map(({ reason }) => reason),
    ),
  ];
}

function groupInput({ cluster: { state, observations, now } }: Workload) {
  return { state, observations, voters: 3, nowMs: now };
}

/** Runs the scheduler and the planner of volume groups. Returns the fewest serving replicas. */
export function runWithGroups(web: Workload): number {
  let fewest = Infinity;
  for (let round = 0; round < 16; round += 1) {
    for (const command of simulateGroups(groupInput(web))) web.cluster.submit(command);
    fewest = Math.min(fewest, web.run(5_000));
  }
  return fewest;
}
