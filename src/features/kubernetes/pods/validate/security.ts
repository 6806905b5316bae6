// Validates the security contexts of pods and containers.

import type { IPodSecurityContext } from "kubernetes-models/v1/PodSecurityContext";
import type { ISecurityContext } from "kubernetes-models/v1/SecurityContext";
import type { Findings } from "../../findings.ts";
import { checkRange, checkUnique, itemsAt, requireOneOf } from "./checks.ts";

export function checkPodSecurity(
  findings: Findings,
  path: string,
  context: IPodSecurityContext = {},
): void {
  checkCommonFields(findings, path, context);
  checkRange(findings, `${path}.fsGroup`, context.fsGroup, 0);
  for (const [at, group] of itemsAt(`${path}.supplementalGroups`, context.supplementalGroups))
    checkRange(findings, at, group, 0);
  findings.oneOf(`${path}.fsGroupChangePolicy`, context.fsGroupChangePolicy, [
    "Always",
    "OnRootMismatch",
  ]);
  findings.oneOf(`${path}.supplementalGroupsPolicy`, context.supplementalGroupsPolicy, [
    "Merge",
    "Strict",
  ]);
  const names = new Set<string>();
  for (const [at, { name }] of itemsAt(`${path}.sysctls`, context.sysctls)) {
    if (!name) findings.required(`${at}.name`);
    else if (
      name.length <= 253 &&
      name.split(/[./]/).every((part) => /^[a-z0-9]([-_a-z0-9]*[a-z0-9])?$/.test(part))
    )
      checkUnique(findings, `${at}.name`, name, names);
    else findings.invalid(`${at}.name`, name, "use a name such as net.core.somaxconn");
  }
}

export function checkContainerSecurity(
  findings: Findings,
  path: string,
  context: ISecurityContext = {},
): void {
  checkCommonFields(findings, path, context);
  findings.oneOf(`${path}.procMount`, context.procMount, ["Default", "Unmasked"]);
  const canEscalate = context.privileged || context.capabilities?.add?.includes("CAP_SYS_ADMIN");
  if (canEscalate && context.allowPrivilegeEscalation === false)
    findings.invalid(path, context, "privileged and CAP_SYS_ADMIN need allowPrivilegeEscalation");
}

function checkCommonFields(
  findings: Findings,
  path: string,
  context: IPodSecurityContext | ISecurityContext,
): void {
  checkRange(findings, `${path}.runAsUser`, context.runAsUser, 0);
  checkRange(findings, `${path}.runAsGroup`, context.runAsGroup, 0);
  for (const field of ["seccompProfile", "appArmorProfile"] as const) {
    if (!context[field]) continue;
    const { type, localhostProfile } = context[field];
    requireOneOf(findings, `${path}.${field}.type`, type, [
      "Localhost",
      "RuntimeDefault",
      "Unconfined",
    ]);
    const at = `${path}.${field}.localhostProfile`;
    if (type === "Localhost" && !localhostProfile) findings.required(at);
    if (type !== "Localhost" && localhostProfile !== undefined)
      findings.invalid(at, localhostProfile, "remove it, or use the type Localhost");
  }
}
