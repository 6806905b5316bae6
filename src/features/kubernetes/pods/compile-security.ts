// Compiles a container's security context, with the defaults from that of its pod.

import type { IContainer } from "kubernetes-models/v1/Container";
import type { ISecurityContext } from "kubernetes-models/v1/SecurityContext";
import type { PodContainer } from "../../../model/spec/service-spec.ts";
import type { Part, PodContext } from "./pod-context.ts";

export function compileSecurity(container: IContainer, pod: PodContext): Part<PodContainer> {
  const { spec } = pod;
  const context = { ...spec.securityContext, ...container.securityContext };
  if (!context.appArmorProfile) checkAppArmorAnnotation(container, pod);
  const { capabilities, fsGroup, supplementalGroups = [] } = context;
  const groups = [...new Set([fsGroup ?? [], supplementalGroups].flat())].map(String);
  const securityOptions = listSecurityOptions(context);
  const engine = {
    ...(groups.length > 0 && { groups }),
    ...(securityOptions.length > 0 && { securityOptions }),
    ...(context.privileged && { privileged: true }),
  };
  const capDrop = normalizeCapabilities(capabilities?.drop);
  return {
    user: context.runAsUser?.toString(),
    readOnlyRoot: context.readOnlyRootFilesystem,
    // Docker would let the addition win.
    capAdd: normalizeCapabilities(capabilities?.add).filter((name) => !capDrop.includes(name)),
    capDrop,
    engine: Object.keys(engine).length > 0 ? engine : undefined,
    lifecycle: { group: context.runAsGroup, requiresNonRoot: context.runAsNonRoot || undefined },
  };
}

/** Kubernetes still honors this predecessor of `appArmorProfile`. */
function checkAppArmorAnnotation(
  { name }: IContainer,
  { annotations, path, findings }: PodContext,
) {
  const key = `container.apparmor.security.beta.kubernetes.io/${name}`;
  const at = path.replace(/spec$/, `metadata.annotations[${key}]`);
  const detail = "has no effect. Set securityContext.appArmorProfile";
  if (annotations[key] === "unconfined") findings.warn(at, detail);
  if (annotations[key]?.startsWith("localhost/")) findings.forbidden(at, `it ${detail}`);
}

function normalizeCapabilities(names: readonly string[] = []): readonly string[] {
  return names.map((name) => name.toUpperCase().replace(/^CAP_/, ""));
}

/** `RuntimeDefault` needs no option: the engine applies its profiles unless told otherwise. */
function listSecurityOptions(context: ISecurityContext): readonly string[] {
  const {
    allowPrivilegeEscalation,
    seccompProfile,
    appArmorProfile,
    seLinuxOptions = {},
  } = context;
  const appArmor =
    appArmorProfile?.type === "Unconfined" ? "unconfined" : appArmorProfile?.localhostProfile;
  return [
    ...(allowPrivilegeEscalation === false ? ["no-new-privileges"] : []),
    ...(seccompProfile?.type === "Unconfined" ? ["seccomp=unconfined"] : []),
    ...(appArmor ? [`apparmor=${appArmor}`] : []),
    ...Object.entries(seLinuxOptions).map(([part, value]) => `label=${part}:${value}`),
  ];
}
