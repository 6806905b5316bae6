// The host name, address and hosts file of a sandboxed pod.

import { type Abortable, codeOf, messageOf } from "../../lib/index.ts";
import type { SandboxSpec } from "../../model/spec/pods/sandbox-spec.ts";
import { type ClusterState, type Task, taskAddress } from "../../model/state/index.ts";
import { podHostname, podIdentity } from "../../model/state/objects/pod-identity.ts";
import type { Container, ContainerRuntime } from "../runtime/index.ts";
import { clusterSearchDomains, type PodRequest } from "../runtime/sandbox.ts";

const maxLabelLength = 63;

const standardHosts = [
  "127.0.0.1\tlocalhost",
  "::1\tlocalhost ip6-localhost ip6-loopback",
  "ff02::1\tip6-allnodes",
  "ff02::2\tip6-allrouters",
];

export type PodNetwork = {
  readonly pod: PodRequest;
  /** Why the pod does not have its fixed address. */
  readonly problem?: string;
};

/**
 * Gives a running sandbox its fixed address and its hosts file. This precedes every start of a
 * container, so that a daemon crash cannot leave a sandbox half set up.
 */
export async function preparePodNetwork(
  { runtime, state }: { readonly runtime: ContainerRuntime; readonly state: ClusterState },
  { task, spec }: { readonly task: Task; readonly spec: SandboxSpec },
  sandbox: Container | undefined,
  { signal }: Abortable,
): Promise<PodNetwork> {
  const [namespace = ""] = task.service.split("/");
  const identity = podIdentity(state, task);
  const name = identity ? podHostname(spec, identity) : task.id;
  const short = name.slice(0, maxLabelLength).replace(/[-.]+$/, "");
  const full = spec.subdomain && `${short}.${spec.subdomain}.${clusterSearchDomains(namespace)[0]}`;
  const pod = { namespace, hostname: (spec.isHostnameQualified && full) || short };
  const local = sandbox?.network?.address;
  if (sandbox === undefined || local === undefined) return { pod };
  const address = (sandbox.network?.hasNames && taskAddress(state, task)) || local;
  const entries = [{ address, names: full ? [full, short] : [short] }, ...(spec.hostAliases ?? [])];
  const lines = entries.map((each) => [each.address, ...each.names].join("\t"));
  const hosts = `${[...standardHosts, ...lines].join("\n")}\n`;
  let problem = address === local ? "service discovery is off on its node" : undefined;
  try {
    await runtime.configureSandbox?.(sandbox, { address, hosts, signal });
  } catch (error) {
    // Anything else may pass, and is retried as a failed start.
    if (!["not_installed", "ENOENT", "EACCES"].includes(codeOf(error) ?? "")) throw error;
    problem ??= messageOf(error);
  }
  return {
    pod: { ...pod, address: problem ? local : address, bridgeAddress: local },
    ...(problem && { problem }),
  };
}
