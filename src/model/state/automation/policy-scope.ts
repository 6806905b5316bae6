// Finds the admission policies that apply to a namespace.

import type { ClusterState } from "../cluster-state.ts";
import type { Automation } from "./automation.ts";
import type { PolicySpec } from "./policy.ts";
import { automationsOf } from "./records.ts";

export function appliesTo(policy: PolicySpec, namespace: string): boolean {
  return (
    (policy.namespace ?? namespace) === namespace && !policy.exemptNamespaces?.includes(namespace)
  );
}

export function policiesFor(
  state: ClusterState,
  namespace: string,
): readonly Automation<"policy">[] {
  return automationsOf(state, "policy").filter(({ spec }) => appliesTo(spec, namespace));
}
