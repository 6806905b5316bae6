// Lists the client addresses that may use a published port.

import type { PortSpec } from "../../spec/index.ts";
import { parseAddressRanges } from "../../spec/network/address-ranges.ts";
import { AllowList } from "../../spec/network/allow-list.ts";
import { formatPortSpec } from "../../spec/network/port-claims.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { allowedSourcesOf, type Frontend } from "../frontends/frontend.ts";
import { splitAddress } from "../node-routes.ts";
import { findActiveAddress } from "./address-holders.ts";
import {
  isClosed,
  isProxyPort,
  type LimitedPort,
  listLimitedFrontendPorts,
  listLimitedPorts,
  listOwnPorts,
  type ProxyPorts,
} from "./private-ports.ts";

/** Returns a port's clients as CIDR networks: undefined for everyone, and empty for nobody. */
export type FindClients = (port: PortSpec) => readonly string[] | undefined;

type NodeInputs = ProxyPorts & { readonly state: ClusterState };

export function createClientFinder(node: NodeInputs, service: Service): FindClients {
  return toFinder(node, listLimitedPorts(node.state, service));
}

/**
 * For the host ports of a task, which may be of an earlier revision. The routes that restricted them
 * may be gone, so each also follows its successor in the current spec, and is private without one.
 */
export function createTaskClientFinder(
  node: NodeInputs,
  service: Service,
  ports: readonly PortSpec[],
): FindClients {
  const findOwn = toFinder(node, listLimitedPorts(node.state, service, ports));
  const findCurrent = createClientFinder(node, service);
  return (port) => {
    const successor = listOwnPorts(service.spec).find((each) => isSameEntry(each, port));
    if (successor !== undefined) return findOwn(port) ?? findCurrent(successor);
    return isProxyPort(port, [node]) ? [] : (findOwn(port) ?? listPrivateClients(node.state));
  };
}

function isSameEntry(a: PortSpec, b: PortSpec): boolean {
  if (a.protocol !== b.protocol || a.published !== b.published) return false;
  return a.published !== undefined || a.target === b.target;
}

export function createFrontendClientFinder(node: NodeInputs, frontend: Frontend): FindClients {
  const findClients = toFinder(node, listLimitedFrontendPorts(node.state, frontend));
  const allowed = allowedSourcesOf(node.state, frontend);
  return (port) => findClients(port) ?? allowed;
}

function toFinder(node: NodeInputs, limited: readonly LimitedPort[]): FindClients {
  const byPort = new Map(limited.map((each) => [formatPortSpec(each.port), each]));
  return (port) => {
    const found = byPort.size > 0 ? byPort.get(formatPortSpec(port)) : undefined;
    if (found === undefined) return undefined;
    return isClosed(found, [node]) ? [] : listPrivateClients(node.state);
  };
}

const privateNetworks = toNetworks("private");
const privateList = new AllowList(privateNetworks);
const clientsByNodes = new WeakMap<ClusterState["nodes"], readonly string[]>();

/**
 * Lists the private networks, and the addresses of this cluster outside them. A container reaches
 * another node from the address of its own.
 */
export function listPrivateClients(state: ClusterState): readonly string[] {
  const ofNodes = clientsByNodes.getOrInsertComputed(state.nodes, (nodes) => {
    const hosts = [...nodes.values()].map(({ address }) => splitAddress(address)?.host ?? "");
    return [...privateNetworks, ...new Set(hosts.flatMap(toPublicNetworks).sort())];
  });
  const shared = toPublicNetworks(findActiveAddress(state)?.spec.address ?? "");
  return shared.length === 0 ? ofNodes : [...new Set([...ofNodes, ...shared])];
}

/** Empty for a private address and for a host name. */
function toPublicNetworks(address: string): readonly string[] {
  return address === "private" || privateList.has(address) ? [] : toNetworks(address);
}

function toNetworks(range: string): readonly string[] {
  return parseAddressRanges(range).map(
    ({ address, hostBits }) => `${address}/${(address.includes(":") ? 128 : 32) - hostBits}`,
  );
}
