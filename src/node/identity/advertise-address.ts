// Chooses the address that this node advertises to other nodes.

import { createSocket } from "node:dgram";
import { once } from "node:events";
import { isIP, isIPv4, isIPv6 } from "node:net";
import { networkInterfaces } from "node:os";
import { splitPeerAddress } from "../../transport/io/peer-address.ts";
import { formatAddress, type Settings, wildcardHost } from "../settings.ts";

const wildcards = new Set([wildcardHost, "0.0.0.0", "::"]);

/** Returns the address from `--advertise` or a specific `--listen`, which disables detection. */
export function configuredAddress({ advertise, listen }: Settings): string | undefined {
  return advertise ?? (wildcards.has(listen.host) ? undefined : formatAddress(listen));
}

/**
 * Whether an interface belongs to a container engine or hypervisor, and so is useless to other
 * nodes.
 */
export function isEngineInterface(interfaceName: string): boolean {
  return /^(docker|podman|cni|br-|veth|virbr)/.test(interfaceName);
}

/** Lists the host's candidate addresses, IPv4 first. */
export function listHostAddresses(interfaces = networkInterfaces()): readonly string[] {
  const all = Object.entries(interfaces)
    .filter(([name]) => !isEngineInterface(name))
    .flatMap(([, list]) => list ?? [])
    .filter(({ internal, scopeid }) => !internal && !scopeid)
    .map(({ address }) => address);
  return [...all.filter(isIPv4), ...all.filter(isIPv6)];
}

/** Lists the addresses at which the cluster port listens, for the node's certificate. */
export function listListeningHosts({ listen }: Settings): readonly string[] {
  if (!wildcards.has(listen.host)) return [listen.host];
  return ["localhost", "127.0.0.1", "::1", ...listHostAddresses()];
}

/**
 * Returns the `HOST:PORT` that the settings, interfaces and routes suggest: the known address while
 * the host has it, and otherwise the source address towards the other nodes. `AddressSelector`
 * decides whether a member moves to it.
 */
export async function chooseAdvertiseAddress(
  settings: Settings,
  {
    known,
    others,
    present = listHostAddresses(),
    publicAddress,
  }: {
    readonly known?: string | undefined;
    readonly others: readonly string[];
    readonly present?: readonly string[];
    /** The kernel chooses it as the source on a holder that has lost its own address. */
    readonly publicAddress?: string | undefined;
  },
): Promise<string> {
  const configured = configuredAddress(settings);
  if (configured !== undefined) return configured;
  const { port } = settings.listen;
  const knownHost = known === undefined ? undefined : splitPeerAddress(known).host;
  if (knownHost !== undefined && present.includes(knownHost)) {
    return formatAddress({ host: knownHost, port });
  }
  for (const other of others.slice(0, maxPeersTried)) {
    const host = await findSourceAddress(other);
    if (host !== undefined && host !== publicAddress) return formatAddress({ host, port });
  }
  // Between two DHCP leases the host has no address, so keep the known one.
  return formatAddress({ host: present[0] ?? knownHost ?? "127.0.0.1", port });
}

/** One peer is enough, unless there is currently no route to it. */
const maxPeersTried = 5;

/** Returns the source address that the kernel would use to reach `address`. Sends nothing. */
async function findSourceAddress(address: string): Promise<string | undefined> {
  const { host, port } = splitPeerAddress(address);
  const family = isIP(host);
  if (family === 0) return undefined;
  const socket = createSocket(family === 4 ? "udp4" : "udp6");
  try {
    const connected = once(socket, "connect");
    socket.connect(port, host);
    await connected;
    return socket.address().address;
  } catch {
    return undefined;
  } finally {
    socket.close();
  }
}
