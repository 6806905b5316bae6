// ServiceAccounts, roles and their bindings.

import type { IRole } from "kubernetes-models/rbac.authorization.k8s.io/v1/Role";
import type { IRoleBinding } from "kubernetes-models/rbac.authorization.k8s.io/v1/RoleBinding";
import type { IServiceAccount } from "kubernetes-models/v1/ServiceAccount";
import { deriveUuid } from "../../../lib/text-hash.ts";
import { listNamespaces } from "../cluster/namespace.ts";
import type { Resource, StoredKind } from "../resource.ts";
import { formatTime } from "../time.ts";
import { setBindingDefaults, validateBinding, validateRole } from "./validate-rbac.ts";

const rbac = { group: "rbac.authorization.k8s.io", version: "v1" };

export const serviceAccountResource: Resource<IServiceAccount> = {
  group: "",
  version: "v1",
  kind: "ServiceAccount",
  plural: "serviceaccounts",
  shortNames: ["sa"],
  isNamespaced: true,
  stored: {},
  derived: {
    isStoredOnUpdate: true,
    groups: ({ state }) =>
      [...listNamespaces(state)].map(([namespace, createdAtMs]) => ({
        key: namespace,
        inputs: [createdAtMs],
        build: (): IServiceAccount[] => {
          const uid = deriveUuid(`${state.clusterId}/${namespace}/default`);
          const metadata = {
            name: "default",
            namespace,
            uid,
            creationTimestamp: formatTime(createdAtMs),
          };
          return [{ apiVersion: "v1", kind: "ServiceAccount", metadata }];
        },
      })),
    // Every namespace has one, so deleting it only drops what was stored.
    delete: async () => undefined,
  },
};

const role: StoredKind<IRole> = { nameRule: "pathSegment", validate: validateRole };

const binding: StoredKind<IRoleBinding> = {
  nameRule: "pathSegment",
  setDefaults: setBindingDefaults,
  validate(object, context) {
    validateBinding(object, context);
    context.findings.warn("roleRef", "grants nothing: pods cannot use the API");
  },
};

export const rbacResources: readonly Resource[] = [
  { ...rbac, kind: "Role", plural: "roles", isNamespaced: true, stored: role },
  { ...rbac, kind: "RoleBinding", plural: "rolebindings", isNamespaced: true, stored: binding },
  { ...rbac, kind: "ClusterRole", plural: "clusterroles", isNamespaced: false, stored: role },
  {
    ...rbac,
    kind: "ClusterRoleBinding",
    plural: "clusterrolebindings",
    isNamespaced: false,
    stored: binding,
  },
];
