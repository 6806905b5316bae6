import { claimRulesByType } from "../claims/claim-rules.ts";
import { frontendRules } from "../frontends/frontend-rules.ts";
import { policyRules } from "../policies/policy-rules.ts";
import { gatewayRules, routeRules } from "../routes/route-rules.ts";
import { priorityRules } from "../scheduling/priority-rules.ts";
import { scalingRules } from "../scheduling/scaling-rules.ts";
import { admitValueSetChange } from "../secrets/value-set-rules.ts";
import { barePodRules } from "./bare-pod.ts";
import { namespaceRules, quotaRules } from "./namespace-rules.ts";
import type { RecordRules } from "./record-rules.ts";
import type { ObjectRecord, RecordType } from "./records.ts";

const rulesByType: { readonly [Type in RecordType]: RecordRules<Type> } = {
  namespace: namespaceRules,
  pod: barePodRules,
  quota: quotaRules,
  values: { admit: admitValueSetChange },
  account: { admit: () => undefined },
  role: { admit: () => undefined },
  binding: { admit: () => undefined },
  budget: { admit: () => undefined },
  scaling: scalingRules,
  priority: priorityRules,
  ...claimRulesByType,
  frontend: frontendRules,
  route: routeRules,
  policy: policyRules,
  gateway: gatewayRules,
};

/** The result must be called only with records of the same type. */
export function rulesOf({ type }: ObjectRecord): RecordRules<RecordType> {
  return rulesByType[type] as RecordRules<RecordType>;
}
