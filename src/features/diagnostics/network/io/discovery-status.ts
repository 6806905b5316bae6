// Reports the state of service discovery on this node, and warns if it is degraded or does not
// enforce network policy.

import { z } from "zod";
import type { NodeId } from "../../../../lib/index.ts";
import type { NodeWarning } from "../../../../model/reasons/schemas.ts";
import { nodeWarning } from "../../../../model/reasons/warning.ts";
import {
  type ClusterState,
  compareText,
  type Task,
  tasksOnNode,
  templateOf,
} from "../../../../model/state/index.ts";
import {
  isPrivateRange,
  privateRangeKeyword,
} from "../../../../model/state/network/address-range.ts";
import { exposeServicePorts } from "../../../../model/state/network/exposure.ts";
import { isIsolated, resolveTaskPolicy } from "../../../../model/state/policies/task-policy.ts";
import type { NodeContext } from "../../../../node/context.ts";
import { type DiscoveryStatus, discoveryStatusSchema } from "../../../../proxy/discovery/index.ts";

export const nodeDiscoverySchema = discoveryStatusSchema.extend({
  /** The backend (`way`) was set explicitly with `--names`. */
  isChosen: z.boolean(),
});

export type NodeDiscovery = z.infer<typeof nodeDiscoverySchema>;

/** Returns the status that the proxy reports, or the reason why it reports none. */
export function readLocalDiscovery({
  settings,
  proxy,
}: Pick<NodeContext, "settings" | "proxy">): NodeDiscovery {
  const status = proxy.discovery.get();
  if (status !== undefined) return { ...status, isChosen: status.way === settings.names };
  const reason = "its proxy has not set it up yet";
  return { way: "off", problems: [], isChosen: settings.names === "off", reason };
}

/** Describes a node's discovery backend, why it is used, and how to get the preferred one. */
export function describeDiscoveryBackend(
  node: string,
  { way, reason, remedy }: DiscoveryStatus,
): { readonly message: string; readonly remedy: string } {
  const how = way === "off" ? "is disabled" : `uses ${way === "route" ? "only a route" : way}`;
  return {
    message: `Service discovery ${how} on ${node}${reason === undefined ? "" : `: ${reason}`}.`,
    remedy: remedy === undefined ? "" : `On ${node}: ${remedy}`,
  };
}

/** Why a replacement task of the process runtime may still lack service discovery. */
export const processRuntimeHint =
  "The process runtime supports service discovery only where `unshare --mount` is allowed.";

type WarningInputs = {
  readonly self: NodeId;
  readonly state: ClusterState;
  readonly names: DiscoveryStatus & { readonly isChosen?: boolean };
  readonly runtime: string;
  /** The value of `--address-range`. */
  readonly configuredRange: string | undefined;
  /**
   * The daemon's uptime, if the proxy has not reported yet. The proxy's firewall rules stay in
   * force meanwhile.
   */
  readonly awaitingProxyMs?: number | undefined;
};

/** How long a starting daemon waits for the proxy's discovery status. */
const proxyStatusWaitMs = 30_000;

/** Returns this node's discovery warnings. Disabled discovery alone is not one. */
export function findDiscoveryWarnings(inputs: WarningInputs): readonly NodeWarning[] {
  const { state, names, configuredRange, awaitingProxyMs = proxyStatusWaitMs } = inputs;
  const range = state.addresses?.range;
  if (range === undefined) return [];
  const isUnknown = awaitingProxyMs < proxyStatusWaitMs && !names.isChosen;
  const warnings = [
    ...names.problems.map((message) =>
      nodeWarning("discovery_degraded", (node) => (node ? `On ${node}: ${message}` : message)),
    ),
    ...(isUnknown
      ? []
      : [
          ...findUnenforcedIsolation(inputs),
          ...findUnfilteredPods(inputs),
          ...findUnfilteredPorts(inputs),
        ]),
  ];
  const isAsConfigured =
    configuredRange === privateRangeKeyword ? isPrivateRange(range) : configuredRange === range;
  if (configuredRange === undefined || isAsConfigured) return warnings;
  return [
    ...warnings,
    nodeWarning(
      "address_range_ignored",
      `--address-range ${configuredRange} has no effect: the cluster already uses ${range}, and addresses never change`,
      { remedy: "Remove the flag." },
    ),
  ];
}

export function hasFirewall({ way }: DiscoveryStatus): boolean {
  return way === "nftables" || way === "iptables";
}

/** Warns of local services whose network policy is not enforced. `prefix` filters them by key. */
export function findUnenforcedIsolation(
  { self, state, names, runtime }: Omit<WarningInputs, "configuredRange">,
  prefix = "",
): readonly NodeWarning[] {
  if (runtime !== "process" && hasFirewall(names)) return [];
  const isolated = tasksOnNode(state, self).flatMap(({ desired, result, service }) => {
    if (desired !== "running" || result !== undefined) return [];
    const { attachments = [], allow } = state.services.get(service)?.spec.network ?? {};
    const hasOwn = attachments.some(({ key, isInternal }) => key !== "default" || isInternal);
    return hasOwn || allow !== undefined ? [service] : [];
  });
  const services = [...new Set(isolated)].filter((key) => key.startsWith(prefix)).sort(compareText);
  if (services.length === 0) return [];
  const what = (node = "this machine") =>
    `the separation of ${joinTruncated(services)} (networks, internal, allow) is not enforced on ${node}`;
  const reason = "isolation_unenforced";
  if (runtime === "process") {
    const summary = (node?: string) =>
      `${what(node)}: tasks are plain processes, which share its network`;
    return [nodeWarning(reason, summary, { remedy: "Run them with Docker." })];
  }
  const summary = (node?: string) =>
    `${what(node)}: service discovery ${names.way === "off" ? "is disabled" : "runs without a firewall"}`;
  return [{ ...nodeWarning(reason, summary), message: `${summary()}. See: skein doctor` }];
}

/** Such pods started before their policy, or before the node lost its firewall. */
function findUnfilteredPods({ self, state, names }: WarningInputs): readonly NodeWarning[] {
  if (names.filtersPods) return [];
  const services = tasksOnNode(state, self)
    .filter(({ desired, result }) => desired === "running" && result === undefined)
    .flatMap((task) => (isIsolated(resolveTaskPolicy(state, task)) ? task.service : []));
  if (services.length === 0) return [];
  const summary = (node = "this node") =>
    `the NetworkPolicy of ${joinTruncated([...new Set(services)].sort(compareText))} is not enforced on ${node}: no firewall filters its pods`;
  const remedy = "Delete the pods, so that other nodes run them. For the cause, see: skein doctor";
  return [nodeWarning("isolation_unenforced", summary, { remedy })];
}

/** The engine opens a port in mode `host`, so only the node's firewall rules can limit it. */
function findUnfilteredPorts({ self, state, names }: WarningInputs): readonly NodeWarning[] {
  if (names.way === "nftables") return [];
  const hasLimitedPort = (task: Task) => {
    const service = state.services.get(task.service);
    const ports = templateOf(state, task)?.hostPorts ?? [];
    return (
      service !== undefined && exposeServicePorts(state, service, ports).some(({ limit }) => limit)
    );
  };
  const services = tasksOnNode(state, self)
    .filter(({ desired, result }) => desired === "running" && result === undefined)
    .filter(hasLimitedPort)
    .map(({ service }) => service);
  if (services.length === 0) return [];
  const clients = names.way === "iptables" ? "every IPv6 client" : "everyone";
  const summary = (node = "this node") =>
    `the ports in mode host of ${joinTruncated([...new Set(services)].sort(compareText))} are open to ${clients} on ${node}: service discovery runs without nftables`;
  const remedy =
    "Publish them in mode ingress, or on a private address. For the cause, see: skein doctor";
  return [nodeWarning("isolation_unenforced", summary, { remedy })];
}

const maxListed = 5;

/** Joins the first few items, and counts the rest. */
export function joinTruncated(all: readonly string[]): string {
  const more = all.length - maxListed;
  return `${all.slice(0, maxListed).join(", ")}${more > 0 ? ` and ${more} more` : ""}`;
}
