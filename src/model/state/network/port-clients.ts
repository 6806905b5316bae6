// Lists the client addresses that may use a published port.

import type { PortSpec } from "../../spec/index.ts";
import { parseAddressRanges } from "../../spec/network/address-ranges.ts";
import { AllowList } from "../../spec/network/allow-list.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { splitAddress } from "../node-routes.ts";
import { findActiveAddress } from "./address-holders.ts";
import { type ExposedPort, exposeServicePorts, exposureOf } from "./exposure.ts";
import { isClosed, isProxyPort, type ProxyPorts } from "./private-ports.ts";

/** CIDR networks: undefined for everyone, and empty for nobody. */
type Clients = readonly string[] | undefined;

type NodeInputs = ProxyPorts & { readonly state: ClusterState };

export function findClients(node: NodeInputs, exposed: ExposedPort): Clients {
  if (exposed.limit === undefined) return exposed.allow;
  return isClosed(exposed, [node]) ? [] : listPrivateClients(node.state);
}

/**
 * Lists the host ports of a task, which may be of an earlier revision. The routes that restricted
 * them may be gone, so each also follows its successor in the current spec, and is private without one.
 */
export function listHostPortClients(
  node: NodeInputs,
  service: Service,
  ports: readonly PortSpec[],
): readonly { readonly port: PortSpec; readonly allow: Clients }[] {
  const { state } = node;
  return exposeServicePorts(state, service, ports).map((exposed) => {
    const { port } = exposed;
    const own = findClients(node, exposed);
    const current = exposureOf(state, serviceKeyOf(service.spec)).ports;
    const successor = current.find((each) => isSameEntry(each.port, port));
    if (successor !== undefined) return { port, allow: own ?? findClients(node, successor) };
    return { port, allow: isProxyPort(port, [node]) ? [] : (own ?? listPrivateClients(state)) };
  });
}

function isSameEntry(a: PortSpec, b: PortSpec): boolean {
  if (a.protocol !== b.protocol || a.published !== b.published) return false;
  return a.published !== undefined || a.target === b.target;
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
