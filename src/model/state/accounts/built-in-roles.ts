// The cluster roles that manifests expect to exist.

import type { AccessRule } from "./account-records.ts";

const read = ["get", "list", "watch"];
const write = ["create", "delete", "deletecollection", "patch", "update"];

function rule(verbs: string[], groups: string, resources: string): AccessRule {
  return { verbs, groups: groups.split(" "), resources: resources.split(" ") };
}

const editableResources =
  "configmaps events persistentvolumeclaims pods replicationcontrollers replicationcontrollers/scale serviceaccounts services";
const editableGroups = "apps autoscaling batch events.k8s.io networking.k8s.io policy";

const viewRules = [
  rule(read, "", `${editableResources} endpoints namespaces pods/log pods/status resourcequotas`),
  rule(read, `${editableGroups} discovery.k8s.io metrics.k8s.io`, "*"),
];

const editRules = [
  ...viewRules,
  rule(write, "", editableResources),
  rule(write, editableGroups, "*"),
  rule(["create"], "", "pods/eviction"),
  rule(
    [...read, ...write],
    "",
    "pods/attach pods/exec pods/portforward pods/proxy secrets services/proxy",
  ),
  rule([...read, ...write], "coordination.k8s.io", "leases"),
];

export const builtInRoles: ReadonlyMap<string, readonly AccessRule[]> = new Map([
  ["view", viewRules],
  ["edit", editRules],
  [
    "admin",
    [...editRules, rule([...read, ...write], "rbac.authorization.k8s.io", "roles rolebindings")],
  ],
  ["cluster-admin", [rule(["*"], "*", "*")]],
]);
