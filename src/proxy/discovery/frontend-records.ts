// The DNS records of frontends and pods, as the Kubernetes DNS specification defines them.

import { splitServiceKey } from "../../lib/index.ts";
import { parseFrontendKey } from "../../model/state/frontends/frontend.ts";
import { ipv4ToNumber } from "../../model/state/index.ts";
import type { DiscoveryService, DiscoveryTask, FrontendSettings } from "./discovery-table.ts";
import {
  podZone,
  type Resolution,
  type SrvRecord,
  serviceZone,
  tasksTtlSeconds,
  ttlSeconds,
} from "./resolution.ts";
import { type DirectoryEntry, type ServiceDirectory, targetPortOf } from "./service-directory.ts";

/**
 * Resolves a name in a frontend's zone. `prefix` is empty for the frontend itself, or else a pod's
 * host name or `_PORT._PROTOCOL`.
 */
export function resolveInFrontend(
  service: DiscoveryService,
  prefix: string,
): Resolution | undefined {
  const { ports = [], isHeadless, externalName } = service.frontend ?? {};
  if (externalName !== undefined) {
    if (prefix !== "") return undefined;
    return resolveIpv4(externalName) ?? { kind: "alias", name: externalName, ttlSeconds };
  }
  const named = ports.filter(
    ({ name, protocol }) => prefix === "" || (name && prefix === `_${name}._${protocol}`),
  );
  if (prefix !== "" && named.length === 0) {
    const isNamed = ({ hostname, address }: DiscoveryTask) =>
      prefix === hostname || prefix === toDashed(address);
    return resolveToPods(service, listMembers(service).filter(isNamed), ports);
  }
  if (isHeadless) return resolveToPods(service, listMembers(service), named);
  const srv = named.map(({ port }) => ({ target: zoneOf(service), port }));
  return { kind: "addresses", addresses: [service.address], srv, ttlSeconds };
}

/** Resolves `A-B-C-D.NAMESPACE` in the zone of pods. Such a name exists for every address. */
export function resolveDashedName(name: string): Resolution | undefined {
  return resolveIpv4(/^([\d-]+)\.[^.]+$/.exec(name)?.[1]?.replaceAll("-", ".") ?? "");
}

/** Returns the name of a frontend's or a pod's address. A pod's own host name comes first. */
export function findReverseName(
  directory: ServiceDirectory,
  { service, address }: DirectoryEntry,
): string {
  if (service.frontend) return zoneOf(service);
  const members = directory
    .listFrontendsOf(address)
    .flatMap((frontend) =>
      listMembers(frontend).flatMap((task) => (task.address === address ? { frontend, task } : [])),
    );
  const member = members.find(({ task }) => task.hostname) ?? members[0];
  return member
    ? formatPodName(member.frontend, member.task)
    : `${toDashed(address)}.${splitServiceKey(service.key).namespace}.${podZone}`;
}

/** Returns undefined unless the text is an IPv4 address. */
export function resolveIpv4(text: string): Resolution | undefined {
  if (Number.isNaN(ipv4ToNumber(text))) return undefined;
  return { kind: "addresses", addresses: [text], ttlSeconds };
}

/** A pod and its successor share an address, and so a record. */
function listMembers({ tasks }: DiscoveryService): readonly DiscoveryTask[] {
  const listed = tasks.filter(({ rank }) => rank !== undefined);
  return [...new Map(listed.map((task) => [task.address, task])).values()];
}

function resolveToPods(
  service: DiscoveryService,
  tasks: readonly DiscoveryTask[],
  ports: FrontendSettings["ports"],
): Resolution | undefined {
  if (tasks.length === 0) return undefined;
  const srv = tasks.flatMap((task): SrvRecord[] => {
    const targets = ports.flatMap(({ protocol, port }) => targetPortOf(task, protocol, port) ?? []);
    // Clustered applications list their peers by SRV, even for a frontend without ports.
    return [...new Set(ports.length === 0 ? [0] : targets)].map((port) => ({
      target: formatPodName(service, task),
      port,
    }));
  });
  const addresses = tasks.map(({ address }) => address);
  return { kind: "addresses", addresses, srv, ttlSeconds: tasksTtlSeconds };
}

function formatPodName(frontend: DiscoveryService, { hostname, address }: DiscoveryTask): string {
  return `${hostname ?? toDashed(address)}.${zoneOf(frontend)}`;
}

function zoneOf({ key }: DiscoveryService): string {
  const { name, namespace } = parseFrontendKey(key) ?? splitServiceKey(key);
  return `${name}.${namespace}.${serviceZone}`;
}

function toDashed(address: string): string {
  return address.replaceAll(".", "-");
}
