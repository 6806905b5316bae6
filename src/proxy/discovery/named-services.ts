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
import type { NamedService } from "./name-table.ts";
import { planOpenings } from "./openings.ts";

/** The part of a service's discovery entry that comes from its spec. */
export type Described = Omit<NamedService, "address" | "places" | "tasks">;

/** Describes every service that has an address, including those just removed. */
export function describeServices(state: ClusterState): readonly Described[] {
  const all = [...(state.addresses?.services ?? [])].map(([key, { left }]) => {
    const spec = state.services.get(key)?.spec;
    const network = spec?.network ?? left ?? {};
    return { key, spec, network, attachments: attachmentsOf(key, network, spec) };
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
  const callersOf = (key: ServiceKey, allow: readonly string[]) => {
    const named = allow.map((name) => keyBeside(key, name));
    const theirs = [key, ...named].flatMap((each) => oneOffs.get(each) ?? []);
    return [...named, ...theirs.map((each) => each.key)];
  };
  return all.map(
    ({ key, spec, network: { aliases = [], allow, links, externals }, attachments }) => {
      const everywhere = [...aliases, ...namesOfContainers(spec)];
      const isClosed = ({ name, isInternal, isExternal }: (typeof attachments)[number]) =>
        isInternal === true || (isExternal === true && internal.has(name));
      return {
        key,
        networks: attachments.map(({ name, aliases: there = [] }) => ({
          name,
          aliases: [...new Set([...there, ...everywhere].map(plainName))],
        })),
        ...(attachments.every(isClosed) && { isInternal: true }),
        ...(allow && { allow: callersOf(key, allow) }),
        ...(links && { links: plainNames(links) }),
        ...(externals && { externals: plainNames(externals) }),
        ...(spec === undefined ? { isRemoved: true } : ofSpec(state, spec)),
      };
    },
  );
}

/** Normalizes a DNS name for comparison: lower case, without a trailing dot. */
export function plainName(name: string): string {
  return name.toLowerCase().replace(/\.$/, "");
}

function plainNames(names: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(names).map((pair) => pair.map(plainName)));
}

function attachmentsOf(key: ServiceKey, network: NetworkSpec, spec: ServiceSpec | undefined) {
  if (spec?.template.networkMode === "none") return [];
  const { namespace } = splitServiceKey(key);
  return (network.attachments ?? [defaultAttachment]).map((attachment) => ({
    ...attachment,
    name: networkName(namespace, attachment),
  }));
}

/** Lists the host name, and the names of the Compose services that were merged into the pod. */
function namesOfContainers(spec: ServiceSpec | undefined): readonly string[] {
  if (spec === undefined) return [];
  const { hostname, engine, pod } = spec.template;
  const companions = pod?.others.filter(({ role }) => role === "companion") ?? [];
  const full = hostname && engine?.domainName && `${hostname}.${engine.domainName}`;
  return [hostname, full, pod?.main, ...companions.map(({ name }) => name)].flatMap((name) =>
    name && !hasSwarmTemplate(name) ? name : [],
  );
}

function keyBeside(own: ServiceKey, name: string): ServiceKey {
  const [first = "", second] = name.split("/");
  return second === undefined
    ? serviceKey(splitServiceKey(own).namespace, first)
    : serviceKey(first, second);
}

function ofSpec(
  state: ClusterState,
  spec: ServiceSpec,
): Pick<Described, "dnsServers" | "published" | "openings"> {
  const { template, ports } = spec;
  const told = template.engine?.dnsServers && substituteClusterAddresses(state, spec, template);
  // Loopback means the container or the engine's resolver, but the proxy would query the host.
  const dnsServers = told?.engine?.dnsServers?.filter((server) => !server.startsWith("127.")) ?? [];
  return {
    ...(dnsServers.length > 0 && { dnsServers }),
    ...planOpenings(ports),
  };
}
