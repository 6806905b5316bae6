import { isIPv4, isIPv6 } from "node:net";
import { type Multiaddr, multiaddr } from "@multiformats/multiaddr";
import { NetworkError } from "../errors.ts";

/** Splits `HOST:PORT` or `[V6]:PORT`. @throws NetworkError `unreachable` */
export function splitPeerAddress(address: string): {
  readonly host: string;
  readonly port: number;
} {
  const match = /^(?:\[([^\]]+)\]|([^:]+)):(\d{1,5})$/.exec(address);
  const host = match?.[1] ?? match?.[2];
  if (host === undefined) {
    throw new NetworkError(
      "unreachable",
      `Invalid address "${address}": expected HOST:PORT. Check --join and --advertise.`,
    );
  }
  return { host, port: Number(match?.[3]) };
}

/** Converts `HOST:PORT` or `[V6]:PORT` to a multiaddr, with the expected peer id if given. */
export function toMultiaddr(address: string, peer?: string): Multiaddr {
  const { host, port } = splitPeerAddress(address);
  const kind = isIPv4(host) ? "ip4" : isIPv6(host) ? "ip6" : "dns";
  const suffix = peer === undefined ? "" : `/p2p/${peer}`;
  return multiaddr(`/${kind}/${host}/tcp/${port}${suffix}`);
}
