// Derives each service's aliases, networks and allow list from the desired state.

import { type ServiceKey, serviceKey, splitServiceKey } from "../../lib/index.ts";
import { filterIndex, groupIndex } from "../../lib/map-index.ts";
import {
  defaultAttachment,
  hasSwarmTemplate,
  type NetworkSpec,
  networkName,
  oneOffOrigin,
  type ServiceSpec,
} from "../../model/spec/index.ts";
import { podAttachments } from "../../model/spec/network/network-names.ts";
import {
  type ClusterState,
  compareText,
  type Service,
  type ServiceAddresses,
  serviceKeyOf,
  substituteClusterAddresses,
  tasksOf,
} from "../../model/state/index.ts";
import { isLeftOut } from "../../model/state/releases/undone-releases.ts";
import type { DiscoveryService } from "./discovery-table.ts";
import { listPeerNames, listPeerReferences } from "./peer-references.ts";
import { planPublishedRanges } from "./published-ranges.ts";

/** The part of a service's discovery entry that comes from its spec. */
export type ServiceDescription = Omit<DiscoveryService, "address" | "places" | "tasks">;

/** Describes every service that has an address, including those just removed. */
export function describeServices(state: ClusterState): readonly ServiceDescription[] {
  return [...(state.addresses?.services.keys() ?? [])].map((key) => describeService(state, key));
}

export function describeService(state: ClusterState, key: ServiceKey): ServiceDescription {
  const declaration = findDeclaration(state, key);
  const { spec, network, attachments } = declaration;
  const service = state.services.get(key);
  const { aliases = [], allow, links, externals } = network;
  const commonAliases = [...aliases, ...listHostNames(spec)];
  // A service that joins an external network does not repeat that the network is internal.
  const isInternalNetwork = ({ name, isInternal, isExternal }: (typeof attachments)[number]) =>
    isInternal === true || (isExternal === true && isProvided(state, facts.internalNetwork(name)));
  return {
    key,
    networks: attachments.map(({ name, aliases: networkAliases = [], hidesName }) => {
      const all = [
        ...networkAliases,
        ...commonAliases,
        ...(hidesName ? [] : listContainerNames(spec)),
      ];
      return {
        name,
        aliases: [...new Set(all.map(normalizeDnsName))],
        ...(hidesName && { hidesName }),
      };
    }),
    ...(network === podNetwork && { isSandboxed: true }),
    ...(attachments.every(isInternalNetwork) && { isInternal: true }),
    ...(isNamedByPeer(state, declaration) && { resolvesToSlot: true }),
    ...(network.resolvesToTasks && { resolvesToTasks: true }),
    ...(allow && { allow: expandAllowList(state, key, allow) }),
    ...(links && { links: normalizeDnsNames(links) }),
    ...(externals && { externals: normalizeDnsNames(externals) }),
    ...(service && !isAbsent(state, service) ? describeSpec(state, service) : { isRemoved: true }),
  };
}

/** A service that a release has stopped leaves its names to those that have them as aliases. */
function isAbsent(state: ClusterState, service: Service): boolean {
  const { spec } = service;
  if (!spec.isStopped || !(spec.awaitsRemoval || isLeftOut(state, service))) return false;
  return tasksOf(state, serviceKeyOf(spec)).every(({ desired }) => desired !== "running");
}

function isNamedByPeer(state: ClusterState, declaration: Declaration): boolean {
  const isOther = (service: Service) => keyOf(service) !== declaration.key;
  return listPeerFacts(declaration).some((fact) =>
    providers(state.services).get(fact)?.some(isOther),
  );
}

function listPeerFacts({ spec, network, attachments }: Declaration): readonly string[] {
  if (spec === undefined) return [];
  const aliases = [network, ...attachments].flatMap((each) => each.aliases ?? []);
  return listPeerNames(spec, [...aliases, ...listHostNames(spec), ...listContainerNames(spec)]);
}

/** Lists the cluster-wide names of a service's networks. */
export function listNetworkNames(state: ClusterState, key: ServiceKey): readonly string[] {
  return findDeclaration(state, key).attachments.map(({ name }) => name);
}

/** A one-off task may reach whatever its origin service may, including that service. */
function expandAllowList(state: ClusterState, key: ServiceKey, allow: readonly string[]) {
  const named = allow.map((name) => resolveServiceKey(key, name));
  const oneOffs = [key, ...named].flatMap(
    (each) => providers(state.services).get(facts.oneOffOf(each)) ?? [],
  );
  return [...named, ...oneOffs.map(keyOf)];
}

/** Lists the services whose description may differ because of the changed ones. */
export function listDependentServices(
  before: ClusterState,
  after: ClusterState,
  changed: Iterable<ServiceKey>,
): readonly ServiceKey[] {
  const changedFacts = new Set<string>();
  for (const key of changed) {
    const [was, is] = [findDeclaration(before, key), findDeclaration(after, key)];
    // Most changes are those of a task's status.
    if (was.spec === undefined || was.spec !== is.spec) {
      for (const fact of listProvidedFacts(was).symmetricDifference(listProvidedFacts(is)))
        changedFacts.add(fact);
    }
    // A removed service's internal networks count until its tasks end, but close no port.
    if ((was.spec === undefined) !== (is.spec === undefined))
      for (const fact of listProvidedFacts(was)) changedFacts.add(fact);
    // The address that stands for a static one also depends on the service's tasks.
    if ([was, is].some(({ network }) => network.attachments?.some(({ address }) => address)))
      changedFacts.add(facts.staticAddresses(key));
  }
  if (changedFacts.size === 0) return [];
  const dependents = [...changedFacts].flatMap((fact) => readers(after.services).get(fact) ?? []);
  return [...dependents.map(keyOf), ...listRemovedServices(after)];
}

/** Names the facts that one service's description takes from other services. */
const facts = {
  internalNetwork: (name: string) => `internal ${name}`,
  oneOffOf: (origin: ServiceKey) => `one-off ${origin}`,
  staticAddresses: (key: ServiceKey) => `addresses ${splitServiceKey(key).namespace}`,
};

function listProvidedFacts({ key, spec, attachments }: Declaration): ReadonlySet<string> {
  const origin = spec && oneOffOrigin(spec);
  return new Set([
    ...attachments.flatMap((on) => (on.isInternal ? facts.internalNetwork(on.name) : [])),
    ...(origin ? [facts.oneOffOf(serviceKey(splitServiceKey(key).namespace, origin))] : []),
    ...(spec ? listPeerReferences(spec) : []),
  ]);
}

function listReadFacts(declaration: Declaration): readonly string[] {
  const { key, spec, network, attachments } = declaration;
  const { allow } = network;
  const allowed = allow ? [key, ...allow.map((name) => resolveServiceKey(key, name))] : [];
  return [
    ...attachments.flatMap((on) => (on.isExternal ? facts.internalNetwork(on.name) : [])),
    ...allowed.map(facts.oneOffOf),
    ...listPeerFacts(declaration),
    ...(spec?.template.engine?.dnsServers ? [facts.staticAddresses(key)] : []),
  ];
}

const keyOf = ({ spec }: Service) => serviceKeyOf(spec);
const indexByFact = (listFacts: (declaration: Declaration) => Iterable<string>) =>
  groupIndex(
    (service: Service) => listFacts(toDeclaration(keyOf(service), service.spec)),
    (a, b) => compareText(keyOf(a), keyOf(b)),
  );
const providers = indexByFact(listProvidedFacts);
const readers = indexByFact(listReadFacts);
const removed = filterIndex<ServiceKey, ServiceAddresses>(({ left }) => left !== undefined);

/** Lists the removed services whose tasks are still stopping. */
function listRemovedServices({ addresses }: ClusterState): readonly ServiceKey[] {
  return addresses === undefined ? [] : [...removed(addresses.services).keys()];
}

function isProvided(state: ClusterState, fact: string): boolean {
  return (
    providers(state.services).has(fact) ||
    listRemovedServices(state).some((key) =>
      listProvidedFacts(findDeclaration(state, key)).has(fact),
    )
  );
}

/** A service's network settings, which the address table keeps after its removal. */
type Declaration = ReturnType<typeof toDeclaration>;

const podNetwork: NetworkSpec = { attachments: [...podAttachments] };

function findDeclaration(state: ClusterState, key: ServiceKey): Declaration {
  const left = state.addresses?.services.get(key)?.left;
  const hadPods = left !== undefined && tasksOf(state, key).some(({ pod }) => pod);
  return toDeclaration(key, state.services.get(key)?.spec, hadPods ? podNetwork : left);
}

function toDeclaration(key: ServiceKey, spec: ServiceSpec | undefined, left?: NetworkSpec) {
  const network = spec?.template.sandbox ? podNetwork : (spec?.network ?? left ?? {});
  return { key, spec, network, attachments: listAttachments(key, network, spec) };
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

/** Lists the host name, without and with its domain. */
function listHostNames(spec: ServiceSpec | undefined): readonly string[] {
  if (spec === undefined || spec.template.sandbox) return [];
  const { hostname, engine } = spec.template;
  const full = hostname && engine?.domainName && `${hostname}.${engine.domainName}`;
  return [hostname, full].flatMap((name) => (name && !hasSwarmTemplate(name) ? name : []));
}

/** Lists the names of the Compose services that were merged into the pod. */
function listContainerNames(spec: ServiceSpec | undefined): readonly string[] {
  const pod = spec?.template.pod;
  if (pod === undefined || spec?.template.sandbox) return [];
  const sidecars = pod.others.filter(({ role }) => role === "companion");
  return [pod.main, ...sidecars.map(({ name }) => name)];
}

function resolveServiceKey(own: ServiceKey, name: string): ServiceKey {
  const [first = "", second] = name.split("/");
  return second === undefined
    ? serviceKey(splitServiceKey(own).namespace, first)
    : serviceKey(first, second);
}

function describeSpec(
  state: ClusterState,
  service: Service,
): Pick<ServiceDescription, "dnsServers" | "published" | "openings"> {
  const { spec } = service;
  const { template } = spec;
  const resolved = template.engine?.dnsServers && substituteClusterAddresses(state, spec, template);
  // Loopback means the container or the engine's resolver, but the proxy would query the host.
  const dnsServers =
    resolved?.engine?.dnsServers?.filter((server) => !server.startsWith("127.")) ?? [];
  return {
    ...(dnsServers.length > 0 && { dnsServers }),
    ...planPublishedRanges(state, keyOf(service)),
  };
}
