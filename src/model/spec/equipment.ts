import type { GenericResource, TaskTemplate } from "./service-spec.ts";

/** What the engine of a machine can give to containers beside CPUs and memory. */
export type Equipment = {
  /** Of devices: `nvidia`, `amd`, `cdi`. */
  readonly drivers: readonly string[];
  /** Such as `nvidia.com/gpu=0`; absent where the engine is too old to list them. */
  readonly devices?: readonly string[];
  /** With `names` where its administrator has named each, and not only counted them. */
  readonly resources: readonly (GenericResource & { readonly names?: readonly string[] })[];
};

/** Each kind once. */
export function sumResources(resources: readonly GenericResource[]): GenericResource[] {
  const kinds = new Set(resources.map(({ kind }) => kind));
  return [...kinds].sort().map((kind) => ({ kind, count: countOfKind(resources, kind) }));
}

export function countOfKind(resources: readonly GenericResource[], kind: string): number {
  return resources.reduce((sum, each) => (each.kind === kind ? sum + each.count : sum), 0);
}

/** What a task has for itself. What runs before the others of a pod has ended when they start. */
export function genericResourcesOf({
  genericResources = [],
  pod,
}: Pick<TaskTemplate, "genericResources" | "pod">): readonly GenericResource[] {
  if (pod === undefined) return genericResources;
  const ofRole = (role: string) =>
    pod.others.flatMap((each) => (each.role === role ? (each.genericResources ?? []) : []));
  const stages = [
    ...sumResources([...genericResources, ...ofRole("companion")]),
    ...ofRole("init"),
  ];
  return [...Map.groupBy(stages, ({ kind }) => kind)].map(([kind, all]) => ({
    kind,
    count: Math.max(...all.map(({ count }) => count)),
  }));
}
