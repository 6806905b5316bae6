// Defaults and validation of roles and bindings, with or without a namespace.

import type { IRole } from "kubernetes-models/rbac.authorization.k8s.io/v1/Role";
import type { IRoleBinding } from "kubernetes-models/rbac.authorization.k8s.io/v1/RoleBinding";
import { sameValue } from "../../../model/state/same-value.ts";
import { checkName } from "../names.ts";
import { namespaceOf } from "../object.ts";
import type { WriteContext } from "../resource.ts";

const rbacGroup = "rbac.authorization.k8s.io";
const subjectGroups = new Map([
  ["ServiceAccount", ""],
  ["User", rbacGroup],
  ["Group", rbacGroup],
]);

export function validateRole(role: IRole, { findings }: WriteContext<IRole>): void {
  for (const [i, rule] of (role.rules ?? []).entries()) {
    const { nonResourceURLs: urls, apiGroups, resources, resourceNames, verbs } = rule;
    for (const [field, values] of Object.entries({ verbs, ...(!urls && { apiGroups, resources }) }))
      if (!values) findings.required(`rules[${i}].${field}`);
    if (urls && (namespaceOf(role) || apiGroups || resources || resourceNames))
      findings.invalid(
        `rules[${i}].nonResourceURLs`,
        urls,
        "put them into a rule of their own, in a ClusterRole",
      );
  }
}

export function setBindingDefaults({ roleRef, subjects = [] }: IRoleBinding): void {
  roleRef.apiGroup ||= rbacGroup;
  for (const subject of subjects)
    if (subjectGroups.get(subject.kind)) subject.apiGroup ??= rbacGroup;
}

export function validateBinding(
  binding: IRoleBinding,
  { findings, previous }: WriteContext<IRoleBinding>,
): void {
  const { roleRef, subjects = [] } = binding;
  const isNamespaced = namespaceOf(binding) !== "";
  findings.oneOf("roleRef.apiGroup", roleRef.apiGroup, [rbacGroup]);
  findings.oneOf(
    "roleRef.kind",
    roleRef.kind ?? "",
    isNamespaced ? ["Role", "ClusterRole"] : ["ClusterRole"],
  );
  checkName(findings, "roleRef.name", roleRef.name || undefined, "pathSegment");
  if (previous && !sameValue(previous.roleRef, roleRef))
    findings.invalid(
      "roleRef",
      roleRef,
      "it cannot change: delete the binding and create it again",
    );
  for (const [i, { kind = "", name, namespace, apiGroup }] of subjects.entries()) {
    const [at, group] = [`subjects[${i}]`, subjectGroups.get(kind)];
    if (group === undefined) findings.oneOf(`${at}.kind`, kind, [...subjectGroups.keys()]);
    else findings.oneOf(`${at}.apiGroup`, apiGroup, [group]);
    if (!name) findings.required(`${at}.name`);
    if (kind !== "ServiceAccount") continue;
    if (name) checkName(findings, `${at}.name`, name, "dnsSubdomain");
    if (!namespace && !isNamespaced) findings.required(`${at}.namespace`);
  }
}
