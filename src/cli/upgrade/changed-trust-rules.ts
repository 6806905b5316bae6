// The trust rules that admit fewer people after an upgrade to 0.7.

import { findChosenClaim } from "../../features/oidc/check-rule.ts";
import type { ChangedDefault } from "../../features/services/changed-defaults/changed-default.ts";
import type { TrustRuleSpec } from "../../model/state/automation/trust-rule.ts";

export const trustRuleDefaults: readonly ChangedDefault[] = [
  describeRules(
    "A trust rule admits nobody if it has a claim that people can choose, such as `preferred_username`. Set it again with `groups` or `sub` instead.",
    (rule) => findChosenClaim(rule) !== undefined,
  ),
  describeRules(
    "The claim `email` counts only if the ID token marks it as verified. If your provider sends no `email_verified`, set the rule again with `groups` or `sub` instead.",
    ({ claims }) => claims.some(({ name }) => name === "email"),
  ),
];

function describeRules(
  change: string,
  isAffected: (rule: TrustRuleSpec) => boolean,
): ChangedDefault {
  return {
    when: "upgrade",
    change,
    listAffected: async ({ client, signal }) => {
      const { rules } = await client.call("listTrustRules", { signal });
      return rules.filter(isAffected).map(({ name }) => `trust rule ${name}`);
    },
  };
}
