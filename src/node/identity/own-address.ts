import { createSocket } from "node:dgram";
import { once } from "node:events";
import { isIP, isIPv4, isIPv6 } from "node:net";
import { networkInterfaces } from "node:os";
import { splitAddress } from "../../transport/io/peer-address.ts";
import { everyAddress, formatAddress, type Settings } from "../settings.ts";

const wildcards = new Set([everyAddress, "0.0.0.0", "::"]);

/** What a person has said of where others reach this machine: nothing is found out then. */
export function settledAddress({ advertise, listen }: Settings): string | undefined {
  return advertise ?? (wildcards.has(listen.host) ? undefined : formatAddress(listen));
}

/** An engine's bridge is no way to this machine. */
export function isOfEngine(interfaceName: string): boolean {
  return /^(docker|br-|veth|virbr)/.test(interfaceName);
}

/** The addresses at which other machines may reach this one, IPv4 first. */
export function machineAddresses(interfaces = networkInterfaces()): readonly string[] {
  const all = Object.entries(interfaces)
    .filter(([name]) => !isOfEngine(name))
    .flatMap(([, list]) => list ?? [])
    .filter(({ internal, scopeid }) => !internal && !scopeid)
    .map(({ address }) => address);
  return [...all.filter(isIPv4), ...all.filter(isIPv6)];
}

/**
 * Where others reach this machine, as `HOST:PORT`. What they know stays for as long as the machine
 * has that address: of several, it is the one that has proved its worth. Else it is the one from
 * which this machine speaks to them.
 */
export async function ownAddress(
  settings: Settings,
  {
    known,
    others,
    present = machineAddresses(),
  }: {
    readonly known?: string | undefined;
    readonly others: readonly string[];
    readonly present?: readonly string[];
  },
): Promise<string> {
  const settled = settledAddress(settings);
  if (settled !== undefined) return settled;
  const { port } = settings.listen;
  const knownHost = known === undefined ? undefined : splitAddress(known).host;
  if (knownHost !== undefined && present.includes(knownHost)) {
    return formatAddress({ host: knownHost, port });
  }
  for (const other of others.slice(0, maxAsked)) {
    const host = await sourceTowards(other);
    if (host !== undefined) return formatAddress({ host, port });
  }
  // Between two leases it has none, which is nothing to tell the others.
  return formatAddress({ host: present[0] ?? knownHost ?? "127.0.0.1", port });
}

/** One is enough, unless there is no way to it at the moment. */
const maxAsked = 5;

/** From which of its addresses this machine would speak to that one. Nothing is sent for it. */
async function sourceTowards(address: string): Promise<string | undefined> {
  const { host, port } = splitAddress(address);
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
