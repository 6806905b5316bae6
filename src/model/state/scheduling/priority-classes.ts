// Resolves the priority of a service.

import type { ServiceSpec } from "../../spec/index.ts";
import type { ClusterState } from "../cluster-state.ts";
import { objectKey, recordsOf } from "../objects/stored-object.ts";

type Priority = { readonly value: number; readonly preempts: boolean };

/** The classes that always exist. */
export const systemPriorities: ReadonlyMap<string, number> = new Map([
  ["system-cluster-critical", 2_000_000_000],
  ["system-node-critical", 2_000_001_000],
]);

/** Undefined while the service names a priority class that does not exist. */
export function findPriority(
  state: Pick<ClusterState, "objects">,
  { template: { sandbox }, placement }: ServiceSpec,
): Priority | undefined {
  const own = { value: placement.priority ?? 0, preempts: true };
  if (sandbox === undefined) return own;
  const classes = recordsOf(state, "priority");
  const name = sandbox.scheduling?.priorityClass;
  if (name === undefined)
    return classes.values().find(({ record }) => record.isDefault)?.record ?? own;
  const value = systemPriorities.get(name);
  if (value !== undefined) return { value, preempts: true };
  return classes.get(objectKey({ kind: "PriorityClass", namespace: "", name }))?.record;
}
