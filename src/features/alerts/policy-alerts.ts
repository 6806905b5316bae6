// Detects deployed services whose settings violate an admission policy.

import { findRuleViolations } from "../../model/state/admission/policy-rules.ts";
import { appliesTo } from "../../model/state/automation/policy-scope.ts";
import { automationsOf } from "../../model/state/automation/records.ts";
import type { ClusterState } from "../../model/state/index.ts";
import { commandAction } from "./actions.ts";
import { type AlertCandidate, serviceSubject } from "./alert.ts";
import type { AlertContext } from "./context.ts";

const cache = new WeakMap<ClusterState, readonly AlertCandidate[]>();

export function detectPolicyAlerts({
  state,
}: Pick<AlertContext, "state">): readonly AlertCandidate[] {
  return cache.getOrInsertComputed(state, () => [...findAlerts(state)]);
}

function* findAlerts(state: ClusterState): Iterable<AlertCandidate> {
  for (const policy of automationsOf(state, "policy")) {
    const imageUsers = new Map(policy.status?.imageUsers);
    for (const [key, { spec }] of state.services) {
      if (spec.isStopped || !appliesTo(policy.spec, spec.namespace)) continue;
      const [first, ...others] = findRuleViolations(policy.spec, { state, spec, imageUsers });
      if (first === undefined) continue;
      const more = others.length > 0 ? ` (and ${others.length} more)` : "";
      yield {
        ...serviceSubject(key, "policy_violation", policy.name),
        severity: "warning",
        tasks: 0,
        sinceMs: undefined,
        cause: `The service violates the policy ${policy.name}: ${first.cause}${more}.`,
        remedy: first.remedy,
        actions: [commandAction("List violations", "skein policy check")],
      };
    }
  }
}
