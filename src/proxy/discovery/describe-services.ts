// Derives each service's aliases, networks and allow list from the desired state.

import { type ServiceKey, serviceKey, splitServiceKey } from "../../lib/index.ts";
import {
  defaultAttachment,
  hasSwarmTemplate,
  type NetworkSpec,
  networkName,
  oneOffOrigin,
  type ServiceSpec,
} from "../../model/spec/index.ts";
import { type ClusterState, substituteClusterAddresses } from "../../model/state/index.ts";
import type { DiscoveryService } from "./discovery-table.ts";
import { planPublishedRanges } from "./published-ranges.ts";

/** The part of a service's discovery entry that comes from its spec. */
export type ServiceDescription = Omit<DiscoveryService, "address" | "places" | "tasks">;

/** Describes every service that has an address, including those just removed. */
export function describeServices(state: ClusterState): readonly ServiceDescription[] {
  const all = [...(state.addresses?.services ?? [])].map(([key, { left }]) => {
    const spec = state.services.get(key)?.spec;
    const network = spec?.network ?? left ?? {};
    return { key, spec, network, attachments: listAttachments(key, network, spec) };
  });
  // A service that joins an external network does not repeat that the network is internal.
  const internal = new Set(
    all.flatMap(({ attachments }) => attachments.flatMap((on) => (on.isInternal ? on.name : []))),
  );
  const oneOffs = Map.groupBy(all, ({ key, spec }) => {
    const origin = spec && oneOffOrigin(spec);
    return origin && serviceKey(splitServiceKey(key).namespace, origin);
  });
  /** A one-off task may reach whatever its origin service may, including that service. */
  const expandAllowList = (key: ServiceKey, allow: readonly string[]) => {
    const named = allow.map((name) => resolveServiceKey(key, name));
    const oneOffServices = [key, ...named].flatMap((each) => oneOffs.get(each) ?? []);
    return [...named, ...oneOffServices.map((each) => each.key)];
  };
  return all.map(
    ({ key, spec, network: { aliases = [], allow, links, externals }, attachments }) => {
      const commonAliases = [...aliases, ...listContainerNames(spec)];
      const isInternalNetwork = ({ name, isInternal, isExternal }: (typeof attachments)[number]) =>
        isInternal === true || (isExternal === true && internal.has(name));
      return {
        key,
        networks: attachments.map(({ name, aliases: networkAliases = [] }) => ({
          name,
          aliases: [...new Set([...networkAliases, ...commonAliases].map(normalizeDnsName))],
        })),
        ...(attachments.every(isInternalNetwork) && { isInternal: true }),
        ...(allow && { allow: expandAllowList(key, allow) }),
        ...(links && { links: normalizeDnsNames(links) }),
        ...(externals && { externals: normalizeDnsNames(externals) }),
        ...(spec === undefined ? { isRemoved: true } : describeSpec(state, spec)),
      };
    },
  );
}

/** Normalizes a DNS name for comparison: lower case, without a trailing dot. */
export function normalizeDnsName(name: string): string {
  return name.toLowerCase().replace(/\.$/, "");
}

function normalizeDnsNames(names: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(names).map((pair) => pair.map(normalizeDnsName)));
}

function listAttachments(key: ServiceKey, network: NetworkSpec, spec: ServiceSpec | undefined) {
  if (spec?.template.networkMode === "none") return [];
  const { namespace } = splitServiceKey(key);
  return (network.attachments ?? [defaultAttachment]).map((attachment) => ({
    ...attachment,
    name: networkName(namespace, attachment),
  }));
}

/** Lists the host name, and the names of the Compose services that were merged into the pod. */
function listContainerNames(spec: ServiceSpec | undefined): readonly string[] {
  if (spec === undefined) return [];
  const { hostname, engine, pod } = spec.template;
  const sidecars = pod?.others.filter(({ role }) => role === "companion") ?? [];
  const full = hostname && engine?.domainName && `${hostname}.${engine.domainName}`;
  return [hostname, full, pod?.main, ...sidecars.map(({ name }) => name)].flatMap((name) =>
    name && !hasSwarmTemplate(name) ? name : [],
  );
}

function resolveServiceKey(own: ServiceKey, name: string): ServiceKey {
  const [first = "", second] = name.split("/");
  return second === undefined
    ? serviceKey(splitServiceKey(own).namespace, first)
    : serviceKey(first, second);
}

function describeSpec(
  state: ClusterState,
  spec: ServiceSpec,
): Pick<ServiceDescription, "dnsServers" | "published" | "openings"> {
  const { template, ports } = spec;
  const resolved = template.engine?.dnsServers && substituteClusterAddresses(state, spec, template);
  // Loopback means the container or the engine's resolver, but the proxy would query the host.
  const dnsServers =
    resolved?.engine?.dnsServers?.filter((server) => !server.startsWith("127.")) ?? [];
  return {
    ...(dnsServers.length > 0 && { dnsServers }),
    ...planPublishedRanges(ports),
  };
}
