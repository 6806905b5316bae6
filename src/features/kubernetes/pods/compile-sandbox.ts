// Compiles what a pod's containers share: namespaces, name resolution and the deadline.

import type { TaskTemplate } from "../../../model/spec/service-spec.ts";
import type { Part, PodContext } from "./pod-context.ts";

export function compileSandbox({ spec, path, findings, view }: PodContext): Part<TaskTemplate> {
  const nodes = [...view.state.nodes.keys()].map((id) => view.observations.reports.get(id));
  if (nodes.length > 0 && nodes.every((report) => report?.runtime === "process")) {
    const detail =
      "pods need a container engine, and no node has one. Install Docker or Podman on a node, and restart its daemon";
    findings.forbidden(`${path}.containers`, detail);
  }
  const { hostNetwork, hostIPC, hostPID, shareProcessNamespace, activeDeadlineSeconds } = spec;
  const sysctls = spec.securityContext?.sysctls?.map(({ name, value = "" }) => [
    withDotSeparators(name),
    value,
  ]);
  return {
    networkMode: hostNetwork ? "host" : undefined,
    sandbox: {
      ipc: hostIPC ? "host" : undefined,
      ...(shareProcessNamespace && { pid: "shared" }),
      ...(hostPID && { pid: "host" }),
      sysctls: sysctls && Object.fromEntries(sysctls),
      dns: compileDns(spec),
      hostAliases: spec.hostAliases?.map(({ ip, hostnames = [] }) => ({
        address: ip,
        names: hostnames,
      })),
      isHostnameQualified: spec.setHostnameAsFQDN || undefined,
      deadlineMs: activeDeadlineSeconds && activeDeadlineSeconds * 1_000,
    },
  };
}

/** In a name whose first separator is a slash, dots and slashes have each other's meaning. */
function withDotSeparators(name: string): string {
  return /^[^.]*\//.test(name) ? name.replaceAll(/[./]/g, (c) => (c === "." ? "/" : ".")) : name;
}

function compileDns({ dnsPolicy = "ClusterFirst", dnsConfig, hostNetwork }: PodContext["spec"]) {
  const bases = {
    ClusterFirst: hostNetwork ? "host" : "cluster",
    ClusterFirstWithHostNet: "cluster",
    Default: "host",
    None: "none",
  } as const;
  const base = bases[dnsPolicy];
  if (base === "cluster" && dnsConfig === undefined) return undefined;
  const { nameservers = [], searches = [], options = [] } = dnsConfig ?? {};
  return {
    base,
    servers: nameservers,
    searches,
    options: options.map(({ name = "", value }) => (value ? `${name}:${value}` : name)),
  };
}
