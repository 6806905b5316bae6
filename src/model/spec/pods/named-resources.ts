// How much a task declares of a resource other than CPU and memory, by its name in Kubernetes.

import { countResources } from "../devices.ts";
import { containersOf } from "../pod.ts";
import type { TaskTemplate } from "../service-spec.ts";

export type NamedResource = { readonly name: string; readonly of: "requests" | "limits" };

/** The resources that are device requests to the engine. */
export const gpuDrivers: ReadonlyMap<string, string> = new Map([
  ["nvidia.com/gpu", "nvidia"],
  ["amd.com/gpu", "amd"],
]);

/** Sums the containers that run together, unless an init container has more. */
export function declaredAmount(task: TaskTemplate, resource: NamedResource): number {
  let concurrent = 0;
  let largestInit = 0;
  for (const { role, template } of containersOf(task)) {
    const amount = containerAmount(template, resource);
    if (role === "init") largestInit = Math.max(largestInit, amount);
    else concurrent += amount;
  }
  return Math.max(concurrent, largestInit);
}

/** Whether a Compose container asks for all such GPUs of its node, which cannot be counted. */
export function takesAllGpus(container: TaskTemplate, name: string): boolean {
  return listGpuRequests(container, name).some(({ count, ids }) => !count && !ids?.length);
}

function containerAmount(container: TaskTemplate, { name, of }: NamedResource): number {
  const counted = container.countedResources?.find((resource) => resource.name === name)?.[of] ?? 0;
  const gpus = listGpuRequests(container, name).reduce(
    (sum, { count, ids }) => sum + (count ?? ids?.length ?? 0),
    0,
  );
  return counted + gpus + countResources(container.genericResources ?? [], name);
}

/** A request without a driver may get a GPU of any vendor. */
function listGpuRequests({ deviceRequests = [] }: TaskTemplate, name: string) {
  if (!gpuDrivers.has(name)) return [];
  return deviceRequests.filter(({ driver }) => !driver || driver === gpuDrivers.get(name));
}
