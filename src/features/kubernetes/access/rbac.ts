// Roles and their bindings. They apply only to pods, and only to reads.

import type { IClusterRole } from "kubernetes-models/rbac.authorization.k8s.io/v1/ClusterRole";
import type { IRole } from "kubernetes-models/rbac.authorization.k8s.io/v1/Role";
import type { IRoleBinding } from "kubernetes-models/rbac.authorization.k8s.io/v1/RoleBinding";
import type { ISubject } from "kubernetes-models/rbac.authorization.k8s.io/v1/Subject";
import { deriveUuid } from "../../../lib/text-hash.ts";
import { builtInRoles, userNameOf } from "../../../model/state/accounts/accounts.ts";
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
  validate(object, context) {
    validateRole(object, context);
    const [{ rules = [] }, { findings }] = [object, context];
    const writes = writeVerbs.filter((verb) => rules.some(({ verbs }) => verbs?.includes(verb)));
    if (writes.length > 0)
      findings.warn(
        "rules",
        `pods can only read the API, so their writes (${writes.join(", ")}) will be refused`,
      );
  },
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
    const { roleRef, subjects = [] } = object;
    for (const [i, subject] of subjects.entries())
      warnOfSubject(context, `subjects[${i}]`, subject, namespaceOf(object));
    if (roleRef.kind === "ClusterRole" && roleRef.name !== "view" && builtInRoles.has(roleRef.name))
      context.findings.warn(
        "roleRef",
        "pods can only read the API, so their writes will be refused",
      );
  },
  compile: (object) => ({
    record: {
      type: "binding",
      role: {
        kind: object.roleRef.kind === "Role" ? "Role" : "ClusterRole",
        name: object.roleRef.name,
      },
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
        token.namespaces?.includes(namespace) &&
        !token.namespaces.includes(scope),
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
