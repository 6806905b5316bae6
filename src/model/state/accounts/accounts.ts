// Service accounts, and what their roles allow.

import type { Grant } from "../authority.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { RecordOf } from "../objects/records.ts";
import { findObject, hasRecord, type ObjectWith, recordsOf } from "../objects/stored-object.ts";
import type { AccessRule } from "./account-records.ts";

export type AccountName = { readonly namespace: string; readonly name: string };

/** Absent parts are empty. */
export type AccessRequest = {
  readonly verb: string;
  readonly group: string;
  /** `pods` or `pods/log`. */
  readonly resource: string;
  readonly namespace: string;
  readonly name: string;
};

/** Exists in every namespace. Each node fills it with the CA certificate of its own API. */
export const apiAuthoritySet = { kind: "ConfigMap", name: "kube-root-ca.crt" } as const;

const verbs = ["get", "list", "watch"];
const viewRules: AccessRule[] = [
  {
    verbs,
    groups: [""],
    resources:
      "configmaps endpoints events namespaces persistentvolumeclaims pods pods/log pods/status replicationcontrollers resourcequotas serviceaccounts services".split(
        " ",
      ),
  },
  {
    verbs,
    groups:
      "apps autoscaling batch discovery.k8s.io events.k8s.io metrics.k8s.io networking.k8s.io policy".split(
        " ",
      ),
    resources: ["*"],
  },
];
const editRules = [...viewRules, { verbs, groups: [""], resources: ["secrets"] }];
const roleRule = {
  verbs,
  groups: ["rbac.authorization.k8s.io"],
  resources: ["roles", "rolebindings"],
};

/** The cluster roles that manifests expect to exist, as far as they read. */
export const builtInRoles: ReadonlyMap<string, readonly AccessRule[]> = new Map([
  ["view", viewRules],
  ["edit", editRules],
  ["admin", [...editRules, roleRule]],
  ["cluster-admin", [{ verbs, groups: ["*"], resources: ["*"] }]],
]);

/** Every namespace has the account `default`. */
export function findAccount(
  state: ClusterState,
  name: AccountName,
): RecordOf<"account"> | undefined {
  const object = findObject(state, { ...name, kind: "ServiceAccount" });
  if (hasRecord(object, "account")) return object.record;
  return name.name === "default" ? { type: "account" } : undefined;
}

export function userNameOf({ namespace, name }: AccountName): string {
  return `system:serviceaccount:${namespace}:${name}`;
}

export function groupsOf({ namespace }: AccountName): readonly string[] {
  return ["system:serviceaccounts", `system:serviceaccounts:${namespace}`, "system:authenticated"];
}

/**
 * Returns the grant under which an account's request is served, or undefined if no role allows it.
 * It never exceeds the rights of the binding's author: a binding in a namespace takes a deploy token
 * for that namespace, and a cluster-wide one takes an admin.
 */
export function authorizeAccount(
  state: ClusterState,
  account: AccountName,
  request: AccessRequest,
): Grant | undefined {
  if (!verbs.includes(request.verb)) return undefined;
  const [user, groups] = [userNameOf(account), groupsOf(account)];
  const isAllowedIn = (namespace: string) =>
    recordsOf(state, "binding", namespace)
      .values()
      .filter(
        ({ record }) =>
          record.users.includes(user) || groups.some((each) => record.groups.includes(each)),
      )
      .some((binding) => rulesOfBinding(state, binding).some((rule) => allows(rule, request)));
  if (isAllowedIn("")) return { role: "deploy" };
  return isAllowedIn(request.namespace)
    ? { role: "deploy", namespaces: [request.namespace] }
    : undefined;
}

function rulesOfBinding(
  state: ClusterState,
  { namespace, record: { role } }: ObjectWith<"binding">,
) {
  const isLocal = role.kind === "Role";
  const object = findObject(state, { ...role, namespace: isLocal ? namespace : "" });
  if (hasRecord(object, "role")) return object.record.rules;
  return isLocal ? [] : (builtInRoles.get(role.name) ?? []);
}

function allows(rule: AccessRule, { verb, group, resource, name }: AccessRequest): boolean {
  const has = (list: readonly string[], value: string) =>
    list.includes("*") || list.includes(value);
  return (
    has(rule.verbs, verb) &&
    has(rule.groups, group) &&
    (has(rule.resources, resource) || rule.resources.includes(resource.replace(/^[^/]+/, "*"))) &&
    (rule.names?.includes(name) ?? true)
  );
}
