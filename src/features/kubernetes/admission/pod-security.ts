// The Pod Security Standards, which a namespace selects with labels.

import type { IContainer } from "kubernetes-models/v1/Container";
import type { IPodSpec } from "kubernetes-models/v1/PodSpec";
import type { ISecurityContext } from "kubernetes-models/v1/SecurityContext";
import { namespaceLabels, objectsInNamespace } from "../../../model/state/objects/stored-object.ts";
import { type KubeObject, nameOf } from "../object.ts";
import type { PodContext } from "../pods/pod-context.ts";
import { containersAt, itemsAt } from "../pods/validate/checks.ts";
import type { WriteContext } from "../resource.ts";
import { podTemplateOf } from "../workloads/workload.ts";

type Violation = readonly [path: string, remedy: string];

const prefix = "pod-security.kubernetes.io/";
const modes = ["enforce", "warn", "audit"];
const words = (text: string) => text.split(/\s+/);

const baselineCapabilities = words(`AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD
  NET_BIND_SERVICE SETFCAP SETGID SETPCAP SETUID SYS_CHROOT`);
const baselineSysctls = [
  "kernel.shm_rmid_forced",
  ...words(`ip_local_port_range ip_local_reserved_ports ip_unprivileged_port_start ping_group_range
    tcp_fin_timeout tcp_keepalive_intvl tcp_keepalive_probes tcp_keepalive_time tcp_rmem
    tcp_syncookies tcp_wmem`).map((name) => `net.ipv4.${name}`),
];
const restrictedVolumeFields = words(`name configMap csi downwardAPI emptyDir ephemeral image
  persistentVolumeClaim projected secret`);

/** Checks a pod against the levels of its namespace. */
export function checkPodSecurity({ spec, path, namespace, view, findings }: PodContext): void {
  const labels = namespaceLabels(view.state, namespace);
  for (const mode of modes) {
    const level = labels[prefix + mode];
    const violations = [...findViolations(level, path, spec)];
    for (const [at, remedy] of violations)
      findings[mode === "enforce" ? "forbidden" : "warn"](
        at,
        `violates PodSecurity "${level}" of the namespace ${namespace}. ${remedy}`,
      );
    if (violations.length > 0) return;
  }
}

/** Validates a namespace's labels, and warns of the workloads that violate a new level. */
export function checkSecurityLabels(
  namespace: KubeObject,
  { findings, previous, view: { state } }: WriteContext<KubeObject>,
): void {
  const { labels = {} } = namespace.metadata ?? {};
  for (const [key, value] of Object.entries(labels).filter(([key]) => key.startsWith(prefix))) {
    const [path, mode] = [`metadata.labels[${key}]`, key.slice(prefix.length)];
    if (modes.includes(mode)) findings.oneOf(path, value, ["privileged", "baseline", "restricted"]);
    else findings.oneOf(path, mode.replace(/-version$/, ""), modes);
  }
  const level = labels[`${prefix}enforce`];
  if (level === previous?.metadata?.labels?.[`${prefix}enforce`]) return;
  for (const { kind, name, service: key } of objectsInNamespace(
    state,
    nameOf(namespace),
  ).values()) {
    const service = key && state.services.get(key);
    const spec = service && podTemplateOf(service).spec;
    const [first] = spec ? findViolations(level, "spec", spec) : [];
    if (first)
      findings.warn(
        `${kind} ${name}`,
        `keeps running, but its pods' ${first[0]} violates PodSecurity "${level}"`,
      );
  }
}

function* findViolations(
  level: string | undefined,
  path: string,
  spec: IPodSpec,
): Iterable<Violation> {
  if (level === undefined || level === "privileged") return;
  yield* checkBaseline(path, spec);
  if (level === "restricted") yield* checkRestricted(path, spec);
  const allowed = level === "restricted" ? ["NET_BIND_SERVICE"] : baselineCapabilities;
  for (const [at, { securityContext }] of containersAt(path, spec))
    for (const name of securityContext?.capabilities?.add ?? [])
      if (!allowed.includes(name))
        yield [`${at}.securityContext.capabilities.add`, `Remove ${name}`];
}

function* checkBaseline(path: string, spec: IPodSpec): Iterable<Violation> {
  yield* forbid(path, spec, "hostNetwork", "hostPID", "hostIPC");
  for (const [at, volume] of itemsAt(`${path}.volumes`, spec.volumes))
    yield* forbid(at, volume, "hostPath");
  for (const { name } of spec.securityContext?.sysctls ?? [])
    if (!baselineSysctls.includes(name))
      yield [`${path}.securityContext.sysctls`, `Remove ${name}`];
  yield* checkConfinement(`${path}.securityContext`, spec.securityContext);
  for (const [at, container] of containersAt(path, spec)) {
    yield* checkConfinement(`${at}.securityContext`, container.securityContext);
    yield* checkHostAccess(at, container);
  }
}

/** `procMount` and `windowsOptions` need no check, since Skein honors neither. */
function* checkConfinement(path: string, context: ISecurityContext = {}): Iterable<Violation> {
  yield* forbid(path, context, "privileged");
  for (const field of ["seccompProfile", "appArmorProfile"] as const)
    if (context[field]?.type === "Unconfined")
      yield [`${path}.${field}.type`, "Use RuntimeDefault"];
  yield* forbid(`${path}.seLinuxOptions`, context.seLinuxOptions, "user", "role");
  if (!/^(?:container_(?:init_|kvm_|engine_)?t)?$/.test(context.seLinuxOptions?.type ?? ""))
    yield [`${path}.seLinuxOptions.type`, "Use container_t"];
}

function* checkHostAccess(path: string, container: IContainer): Iterable<Violation> {
  const { ports, startupProbe, readinessProbe, livenessProbe, lifecycle } = container;
  for (const [at, port] of itemsAt(`${path}.ports`, ports)) yield* forbid(at, port, "hostPort");
  const handlers = {
    startupProbe,
    readinessProbe,
    livenessProbe,
    "lifecycle.postStart": lifecycle?.postStart,
    "lifecycle.preStop": lifecycle?.preStop,
  };
  for (const [name, handler] of Object.entries(handlers))
    for (const action of ["httpGet", "tcpSocket"] as const)
      yield* forbid(`${path}.${name}.${action}`, handler?.[action], "host");
}

function* checkRestricted(path: string, spec: IPodSpec): Iterable<Violation> {
  for (const [at, volume] of itemsAt(`${path}.volumes`, spec.volumes))
    if (Object.keys(volume).some((field) => !restrictedVolumeFields.includes(field)))
      yield [at, "Use a claim"];
  for (const [at, { securityContext }] of containersAt(path, spec))
    yield* checkLeastPrivilege(`${at}.securityContext`, {
      ...spec.securityContext,
      ...securityContext,
    });
}

function* checkLeastPrivilege(path: string, context: ISecurityContext): Iterable<Violation> {
  if (context.allowPrivilegeEscalation !== false)
    yield [`${path}.allowPrivilegeEscalation`, "Set it to false"];
  if (!context.runAsNonRoot) yield [`${path}.runAsNonRoot`, "Set it to true"];
  if (context.runAsUser === 0) yield [`${path}.runAsUser`, "Use another user than 0"];
  if (!context.seccompProfile) yield [`${path}.seccompProfile.type`, "Use RuntimeDefault"];
  if (!context.capabilities?.drop?.includes("ALL")) yield [`${path}.capabilities.drop`, "Add ALL"];
}

function forbid<T extends object>(
  path: string,
  parent: T | undefined,
  ...fields: (keyof T & string)[]
): Violation[] {
  return fields
    .filter((field) => parent?.[field])
    .map((field) => [`${path}.${field}`, "Remove it"]);
}
