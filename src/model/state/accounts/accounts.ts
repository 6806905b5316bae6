// Service accounts, and what their roles allow.

import { splitServiceKey } from "../../../lib/index.ts";
import type { Grant } from "../authority.ts";
import { type ClusterState, templateOf } from "../cluster-state.ts";
import type { RecordOf } from "../objects/records.ts";
import { findObject, hasRecord, recordsOf } from "../objects/stored-object.ts";
import type { Task } from "../task.ts";
import { type AccountName, groupsOf, userNameOf } from "./account-name.ts";
import type { AccessRule } from "./account-records.ts";
import { builtInRoles } from "./built-in-roles.ts";

/** Absent parts are empty. */
export type AccessRequest = {
  readonly verb: string;
  readonly group: string;
  /** `pods` or `pods/log`. */
  readonly resource: string;
  readonly namespace: string;
  readonly name: string;
};

/** Where containers find the token of their service account. */
export const tokenDirectory = "/var/run/secrets/kubernetes.io/serviceaccount";

/** Exists in every namespace. Each node fills it with the CA certificate of its own API. */
export const apiAuthoritySet = { kind: "ConfigMap", name: "kube-root-ca.crt" } as const;

/** Every namespace has the account `default`. */
export function findAccount(
  state: ClusterState,
  name: AccountName,
): RecordOf<"account"> | undefined {
  const object = findObject(state, { ...name, kind: "ServiceAccount" });
  if (hasRecord(object, "account")) return object.record;
  return name.name === "default" ? { type: "account" } : undefined;
}

/** Undefined once the task has ended, or its workload or account was deleted. */
export function findAccountOfTask(state: ClusterState, task: Task): AccountName | undefined {
  const name = templateOf(state, task)?.sandbox?.serviceAccount;
  if (!name || task.result) return undefined;
  const account = { namespace: splitServiceKey(task.service).namespace, name };
  return findAccount(state, account) && account;
}

/** The most that a pod may change, whatever its roles say. */
export function writeGrantOf({ namespace }: AccountName): Grant {
  return { role: "deploy", namespaces: [namespace] };
}

/** Other subresources, such as `exec`, act on the object even when the verb is `get`. */
export function isReadAccess({ verb, resource }: AccessRequest): boolean {
  const [, subresource = ""] = resource.split("/");
  return (
    ["get", "list", "watch"].includes(verb) && ["", "status", "scale", "log"].includes(subresource)
  );
}

/**
 * Returns the grant under which an account's request is served, or undefined if it is not allowed.
 * A read never exceeds the rights of the binding's author: a binding in a namespace takes a deploy
 * token for that namespace, and a cluster-wide one takes an admin.
 */
export function authorizeAccount(
  state: ClusterState,
  account: AccountName,
  request: AccessRequest,
): Grant | undefined {
  const { namespace } = request;
  const isAllowedIn = (scope: string) =>
    listBoundRules(state, account, scope).some((rule) => allows(rule, request));
  if (!isAllowedIn(namespace)) return undefined;
  if (!isReadAccess(request))
    return namespace === account.namespace ? writeGrantOf(account) : undefined;
  return isAllowedIn("") ? { role: "deploy" } : { role: "deploy", namespaces: [namespace] };
}

/** The rules that an account has in a namespace, including the cluster-wide ones. */
export function listBoundRules(
  state: ClusterState,
  account: AccountName,
  namespace: string,
): readonly AccessRule[] {
  const user = userNameOf(account);
  const groups = groupsOf(account);
  return [...new Set(["", namespace])]
    .flatMap((scope) => [...recordsOf(state, "binding", scope).values()])
    .filter(
      ({ record }) =>
        record.users.includes(user) || groups.some((group) => record.groups.includes(group)),
    )
    .flatMap((binding) => findRoleRules(state, binding.namespace, binding.record.role) ?? []);
}

/** The rules of the role that a binding in `namespace` refers to, if it exists. */
export function findRoleRules(
  state: ClusterState,
  namespace: string,
  role: RecordOf<"binding">["role"],
): readonly AccessRule[] | undefined {
  const isLocal = role.kind === "Role";
  const object = findObject(state, { ...role, namespace: isLocal ? namespace : "" });
  if (hasRecord(object, "role")) return object.record.rules;
  return isLocal ? undefined : builtInRoles.get(role.name);
}

export function allows(
  rule: AccessRule,
  { verb, group, resource, name }: Omit<AccessRequest, "namespace">,
): boolean {
  const has = (list: readonly string[], value: string) =>
    list.includes("*") || list.includes(value);
  return (
    has(rule.verbs, verb) &&
    has(rule.groups, group) &&
    (has(rule.resources, resource) || rule.resources.includes(resource.replace(/^[^/]+/, "*"))) &&
    (rule.names === undefined || (name !== "" && rule.names.includes(name)))
  );
}
