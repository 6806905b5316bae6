// Observes and disrupts the pods of a harness.

import { serviceKey } from "../../../../src/lib/index.ts";
import { templateOf } from "../../../../src/model/state/index.ts";
import { type Document, KubeHarness } from "../harness.ts";
import { behaviourOf, template, workload } from "../workloads/manifests.ts";

export const web = serviceKey("default", "web");

/** Starts three nodes, and lets them run these objects. */
export async function startWith(...objects: readonly Document[]): Promise<KubeHarness> {
  const api = await KubeHarness.start({ behaviourOf });
  await settle(api, ...objects);
  return api;
}

export async function settle(api: KubeHarness, ...objects: readonly Document[]): Promise<void> {
  await api.apply(...objects);
  api.run();
}

export function withImage(
  kind: string,
  image: string,
  spec: object = {},
  podSpec: object = {},
): Document {
  return workload(kind, { template: template({ image }, podSpec), ...spec });
}

/** The images of the pods that should run, by slot. */
export function images({ cluster }: KubeHarness): string[] {
  return cluster.running(web).map((task) => templateOf(cluster.state, task)?.image ?? "");
}

export function pendingText({ cluster }: KubeHarness): string {
  return [...cluster.lastPlan.explanations.values()]
    .flat()
    .map(({ message }) => message)
    .join("\n");
}

export function stopPod({ cluster }: KubeHarness, index: number, isForced = false): void {
  const task = cluster.tasks(web)[index];
  if (task === undefined) throw new Error(`There is no task ${index}.`);
  cluster.submit({
    kind: "stop_task",
    service: web,
    taskId: task.id,
    isForced,
    nowMs: cluster.now,
  });
}

/** Runs the cluster, and returns the distinct consecutive values of `read`. */
export function record<Value>({ cluster }: KubeHarness, read: () => Value, ms = 30_000): Value[] {
  const values: Value[] = [];
  cluster.run(ms, () => {
    if (values.at(-1) !== read()) values.push(read());
  });
  return values;
}
