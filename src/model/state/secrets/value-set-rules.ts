import { findPrivilegedSettings } from "../../spec/index.ts";
import { checkPrivileges, type Denial } from "../admission/policies.ts";
import type { Tenant } from "../admission/tenant.ts";
import { templateOf } from "../cluster-state.ts";
import { type ObjectName, objectKey, objectsInNamespace } from "../objects/stored-object.ts";
import { tasksOf } from "../task-indexes.ts";
import { setsReadBy } from "./value-sets.ts";

/** Changing what a privileged pod reads, such as its script, would give a token its privileges. */
export function admitValueSetChange({ state }: Tenant, set: ObjectName): Denial | undefined {
  const keys = [...objectsInNamespace(state, set.namespace).values()].flatMap(
    ({ service }) => service ?? [],
  );
  for (const key of keys.sort()) {
    const spec = state.services.get(key)?.spec;
    if (spec === undefined) continue;
    const inUse = tasksOf(state, key).flatMap((task) =>
      task.result ? [] : (templateOf(state, task) ?? []),
    );
    const privileges = [...new Set([spec.template, ...inUse])]
      .filter((each) => setsReadBy(set.namespace, each).map(objectKey).includes(objectKey(set)))
      .flatMap((each) => findPrivilegedSettings(spec, each));
    const denial = checkPrivileges(`change what ${key} reads`, [...new Set(privileges)].sort());
    if (denial !== undefined) return denial;
  }
  return undefined;
}
