import type { GenericResource, TaskTemplate } from "./service-spec.ts";

/** The devices and generic resources that a node's engine can assign to containers. */
export type NodeDevices = {
  /** Device drivers: `nvidia`, `amd`, `cdi`. */
  readonly drivers: readonly string[];
  /** Device names such as `nvidia.com/gpu=0`. Absent if the engine is too old to list them. */
  readonly devices?: readonly string[];
  /** `names` is set if the administrator named each resource instead of giving a count. */
  readonly resources: readonly (GenericResource & { readonly names?: readonly string[] })[];
};

/** Sums the counts by kind. */
export function sumResources(resources: readonly GenericResource[]): GenericResource[] {
  const kinds = new Set(resources.map(({ kind }) => kind));
  return [...kinds].sort().map((kind) => ({ kind, count: countResources(resources, kind) }));
}

export function countResources(resources: readonly GenericResource[], kind: string): number {
  return resources.reduce((sum, each) => (each.kind === kind ? sum + each.count : sum), 0);
}

/**
 * Returns the generic resources that a task reserves. Init containers exit before the others start,
 * so the largest stage counts.
 */
export function requiredGenericResources({
  genericResources = [],
  pod,
}: Pick<TaskTemplate, "genericResources" | "pod">): readonly GenericResource[] {
  if (pod === undefined) return genericResources;
  const resourcesForRole = (role: string) =>
    pod.others.flatMap((each) => (each.role === role ? (each.genericResources ?? []) : []));
  const stages = [
    ...sumResources([...genericResources, ...resourcesForRole("companion")]),
    ...resourcesForRole("init"),
  ];
  return [...Map.groupBy(stages, ({ kind }) => kind)].map(([kind, all]) => ({
    kind,
    count: Math.max(...all.map(({ count }) => count)),
  }));
}
