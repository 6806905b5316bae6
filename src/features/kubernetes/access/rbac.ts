// Roles and their bindings. They apply only to pods.

import type { IClusterRole } from "kubernetes-models/rbac.authorization.k8s.io/v1/ClusterRole";
import type { IRole } from "kubernetes-models/rbac.authorization.k8s.io/v1/Role";
import type { IRoleBinding } from "kubernetes-models/rbac.authorization.k8s.io/v1/RoleBinding";
import type { ISubject } from "kubernetes-models/rbac.authorization.k8s.io/v1/Subject";
import { deriveUuid } from "../../../lib/text-hash.ts";
import { userNameOf } from "../../../model/state/accounts/account-name.ts";
import { findRoleRules } from "../../../model/state/accounts/accounts.ts";
import { builtInRoles } from "../../../model/state/accounts/built-in-roles.ts";
import { isInScope } from "../../../model/state/namespace-scope.ts";
import { clusterCreatedAtMs } from "../cluster/facts.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import { type KubeObject, namespaceOf } from "../object.ts";
import type { Column, DerivedKind, RequestContext, Resource, StoredKind } from "../resource.ts";
import { formatTime } from "../time.ts";
import { setBindingDefaults, validateBinding, validateRole } from "./validate-rbac.ts";

const group = "rbac.authorization.k8s.io";
const writeVerbs = ["*", "create", "update", "patch", "delete", "deletecollection"];

const role: StoredKind<IRole> = {
  nameRule: "pathSegment",
  validate: validateRole,
  compile: ({ rules = [] }) => ({
    record: {
      type: "role",
      rules: rules.map(
        ({ verbs, apiGroups: groups = [], resources = [], resourceNames: names }) => ({
          verbs,
          groups,
          resources,
          ...(names && { names }),
        }),
      ),
    },
  }),
};

const builtIn: DerivedKind<IClusterRole> = {
  isStoredOnUpdate: true,
  groups: (view) => [
    {
      key: "",
      inputs: [],
      build: () =>
        [...builtInRoles].map(
          ([name, rules]): IClusterRole => ({
            apiVersion: `${group}/v1`,
            kind: "ClusterRole",
            metadata: {
              name,
              uid: deriveUuid(`${view.state.clusterId}/ClusterRole/${name}`),
              creationTimestamp: formatTime(clusterCreatedAtMs(view)),
            },
            rules: rules.map(({ verbs, groups, resources }) => ({
              verbs,
              apiGroups: groups,
              resources,
            })),
          }),
        ),
    },
  ],
};

const binding: StoredKind<IRoleBinding> = {
  nameRule: "pathSegment",
  setDefaults: setBindingDefaults,
  validate(object, context) {
    validateBinding(object, context);
    const { subjects = [] } = object;
    for (const [i, subject] of subjects.entries())
      warnOfSubject(context, `subjects[${i}]`, subject, namespaceOf(object));
    warnOfForeignWrites(object, context);
  },
  compile: (object) => ({
    record: {
      type: "binding",
      role: roleOf(object),
      users: [
        ...subjectsOf(object, "User").map(({ name }) => name),
        ...subjectsOf(object, "ServiceAccount").map(({ name, namespace }) =>
          userNameOf({ name, namespace: namespace || namespaceOf(object) }),
        ),
      ],
      groups: subjectsOf(object, "Group").map(({ name }) => name),
    },
  }),
};

function roleOf({ roleRef }: IRoleBinding) {
  return { kind: roleRef.kind === "Role" ? "Role" : "ClusterRole", name: roleRef.name } as const;
}

function warnOfForeignWrites(object: IRoleBinding, { findings, view }: RequestContext) {
  const scope = namespaceOf(object);
  const isForeign = subjectsOf(object, "ServiceAccount").some(
    ({ namespace }) => namespace && namespace !== scope,
  );
  const verbs = findRoleRules(view.state, scope, roleOf(object))?.flatMap((rule) => rule.verbs);
  if (isForeign && verbs?.some((verb) => writeVerbs.includes(verb)))
    findings.warn("roleRef", "a pod can write only in its own namespace, and read elsewhere");
}

function subjectsOf({ subjects = [] }: IRoleBinding, kind: string): readonly ISubject[] {
  return subjects.filter((each) => each.kind === kind);
}

/** `scope` is the namespace of the binding. */
function warnOfSubject(
  { findings, view, caller }: RequestContext,
  path: string,
  subject: ISubject,
  scope: string,
) {
  const { kind, name, namespace = scope } = subject;
  if (kind !== "ServiceAccount" && !/^system:(?:serviceaccount|authenticated$)/.test(name))
    findings.warn(path, "has no effect: a person's rights come from a Skein token");
  const widensToken = view.state.tokens
    .values()
    .some(
      (token) =>
        token.role === "deploy" &&
        isInScope(token.namespaces, namespace) &&
        !isInScope(token.namespaces, scope),
    );
  if (widensToken && caller.grant.role === "admin")
    findings.warn(
      path,
      `a deploy token for ${namespace} can run a pod with this account, and read what the role allows`,
    );
}

const roleColumns: Column<KubeObject>[] = [
  nameColumn,
  { name: "Created At", cell: ({ metadata }) => metadata?.creationTimestamp ?? "" },
];

const bindingColumns: Column<IRoleBinding>[] = [
  nameColumn,
  { name: "Role", cell: ({ roleRef }) => `${roleRef.kind}/${roleRef.name}` },
  ageColumn,
  ...["User", "Group", "ServiceAccount"].map(
    (kind): Column<IRoleBinding> => ({
      name: `${kind}s`,
      isWide: true,
      cell: (object) =>
        subjectsOf(object, kind)
          .map(({ name, namespace }) => (namespace ? `${namespace}/${name}` : name))
          .join(", "),
    }),
  ),
];

const roles = { group, version: "v1", stored: role, columns: roleColumns };
const bindings = { group, version: "v1", stored: binding, columns: bindingColumns };

export const rbacResources: readonly Resource[] = [
  { ...roles, kind: "Role", plural: "roles", isNamespaced: true },
  { ...bindings, kind: "RoleBinding", plural: "rolebindings", isNamespaced: true },
  { ...roles, kind: "ClusterRole", plural: "clusterroles", isNamespaced: false, derived: builtIn },
  { ...bindings, kind: "ClusterRoleBinding", plural: "clusterrolebindings", isNamespaced: false },
];
