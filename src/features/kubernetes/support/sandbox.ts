// Verdicts for probes, hooks, security contexts, host namespaces and a pod's DNS settings.

import { refused, type Verdicts, warns, works } from "./verdict.ts";

const adminOnly = "Needs the role admin";
const sharedSecurity =
  "runAsUser runAsGroup runAsNonRoot seccompProfile appArmorProfile seLinuxOptions";
const linuxOnly = "has no effect, because all nodes run Linux";

export const sandboxVerdicts: Verdicts = {
  ...works(
    "PodSpec",
    "dnsPolicy dnsConfig hostAliases setHostnameAsFQDN securityContext shareProcessNamespace",
  ),
  ...works("PodSpec", "activeDeadlineSeconds", "Counts from the time at which the pod is placed"),
  ...works("PodSpec", "hostNetwork hostIPC hostPID", adminOnly),
  ...refused(
    "PodSpec",
    "hostUsers",
    "the container engine has no user namespace per pod. Remove it, and set runAsUser",
    [true],
  ),
  ...refused("PodSpec", "hostnameOverride", "set hostname and subdomain instead"),
  ...works(
    "PodDNSConfig",
    "nameservers searches options",
    "With dnsPolicy Default, it replaces the host's list",
  ),
  ...works("PodDNSConfigOption", "name value"),
  ...works("HostAlias", "hostnames ip"),

  ...works(
    "Container",
    "startupProbe readinessProbe livenessProbe lifecycle securityContext stdinOnce",
  ),
  ...works("Container", "restartPolicy", "Only Always, for an init container"),
  ...refused(
    "Container",
    "restartPolicyRules",
    "restarts do not depend on exit codes. Set the pod's restartPolicy",
  ),
  ...works("Container", "terminationMessagePath terminationMessagePolicy"),
  ...works("Probe", "exec httpGet tcpSocket grpc initialDelaySeconds timeoutSeconds"),
  ...works("Probe", "successThreshold failureThreshold terminationGracePeriodSeconds"),
  ...works("Probe", "periodSeconds", "Probes are more frequent until they first pass"),
  ...works("Lifecycle", "postStart preStop stopSignal"),
  ...works("LifecycleHandler", "exec httpGet sleep tcpSocket"),
  ...works("ExecAction", "command"),
  ...works("SleepAction", "seconds"),
  ...works("GRPCAction", "port service"),
  ...works("HTTPGetAction", "port scheme httpHeaders"),
  ...works("HTTPGetAction", "path", "Redirects to the same host are followed"),
  ...works("HTTPGetAction", "host", adminOnly),
  ...works("HTTPHeader", "name value"),
  ...works("TCPSocketAction", "port"),
  ...works("TCPSocketAction", "host", adminOnly),

  ...works("PodSecurityContext", `${sharedSecurity} supplementalGroups sysctls`),
  ...refused(
    "PodSecurityContext",
    "supplementalGroupsPolicy",
    "the container engine adds the user's groups from the image. Use Merge",
    ["Merge"],
  ),
  ...warns("PodSecurityContext", "seLinuxChangePolicy", "Skein does not relabel volumes for a pod"),
  ...warns("PodSecurityContext", "windowsOptions", linuxOnly),
  ...works(
    "SecurityContext",
    `${sharedSecurity} capabilities allowPrivilegeEscalation readOnlyRootFilesystem`,
  ),
  ...works("SecurityContext", "privileged", adminOnly),
  ...refused(
    "SecurityContext",
    "procMount",
    "/proc is unmasked only in privileged containers. Set privileged instead",
    ["Default"],
  ),
  ...warns("SecurityContext", "windowsOptions", linuxOnly),
  ...works("Capabilities", "drop"),
  ...works("Capabilities", "add", "More than the engine's defaults needs the role admin"),
  ...works(
    "SeccompProfile",
    "type",
    "The default is RuntimeDefault. Unconfined needs the role admin",
  ),
  ...refused(
    "SeccompProfile",
    "localhostProfile",
    "nodes have no directory of seccomp profiles. Use the type RuntimeDefault",
  ),
  ...works(
    "AppArmorProfile",
    "type localhostProfile",
    "Anything but RuntimeDefault needs the role admin",
  ),
  ...works("SELinuxOptions", "user role type level", adminOnly),
  ...works("Sysctl", "name value", "Any sysctl of the pod's own namespaces"),
};
