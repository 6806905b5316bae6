// Kubernetes' rule against privilege escalation: an account grants only the rights that it has,
// unless it has the verb `escalate` or `bind` for the role.

import type { CommandOf } from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import { describeObject } from "../objects/stored-object.ts";
import { type AccountName, userNameOf } from "./account-name.ts";
import type { AccessRule } from "./account-records.ts";
import { allows, findRoleRules, listBoundRules } from "./accounts.ts";

const rbacGroup = "rbac.authorization.k8s.io";
/** A rule grants the product of its lists, and every node checks it while it applies the log. */
const maxComparisons = 5_000_000;

/** Returns why the account may not store this role or binding. Other objects pass. */
export function checkEscalation(
  state: ClusterState,
  account: AccountName,
  { object, record }: CommandOf<"put_object">,
): string | undefined {
  if (record?.type !== "role" && record?.type !== "binding") return undefined;
  const held = listBoundRules(state, account, object.namespace);
  const { verb, role, granted } =
    record.type === "role"
      ? { verb: "escalate", role: object, granted: record.rules }
      : {
          verb: "bind",
          role: record.role,
          granted: findRoleRules(state, object.namespace, record.role),
        };
  const resource = role.kind === "Role" ? "roles" : "clusterroles";
  if (held.some((rule) => allows(rule, { verb, group: rbacGroup, resource, name: role.name })))
    return undefined;
  const problem = granted ? describeExcess(granted, held) : "its role does not exist";
  if (problem === undefined) return undefined;
  return `${userNameOf(account)} may not store ${describeObject(object)}: ${problem}. That needs the verb ${verb} on ${resource}/${role.name}.`;
}

function describeExcess(granted: readonly AccessRule[], held: readonly AccessRule[]) {
  const comparisonsPerRight = held.flatMap((rule) => Object.values(rule).flat()).length;
  let comparisons = 0;
  for (const right of granted.values().flatMap(expandRule)) {
    comparisons += comparisonsPerRight;
    if (comparisons > maxComparisons) return "it grants too many rights to check";
    if (!held.some((rule) => allows(rule, right)))
      return `it grants "${right.verb}" on "${right.resource}", which the account does not have`;
  }
  return undefined;
}

/** A wildcard stays as it is, so that only another wildcard covers it. */
function* expandRule({ verbs, groups, resources, names = [""] }: AccessRule) {
  if (resources.length === 0 || names.length === 0) return;
  for (const verb of verbs)
    for (const group of groups)
      for (const resource of resources)
        yield* names.map((name) => ({ verb, group, resource, name }));
}
