import type { Socket } from "node:net";
import { Stays } from "../../balancer/stays.ts";
import type { Ends } from "../../http/proxy-header.ts";

/** Describes the client of a connection. All its requests share one instance. */
export type Origin = {
  readonly address: string;
  readonly isTls: boolean;
  /**
   * The replicas that the connection is pinned to. If absent, each request is balanced separately.
   */
  readonly stays?: Stays | undefined;
  /** Set for a gRPC call, which must be forwarded over HTTP/2. */
  readonly isGrpc?: boolean;
};

/** The original addresses of connections that began with a PROXY header. */
const relayed = new WeakMap<Socket, Ends>();

export function noteEnds(socket: Socket, ends: Ends): void {
  relayed.set(socket, ends);
}

/** Returns a connection's source and destination, taken from its PROXY header if it had one. */
export function endsOf(socket: Socket): Ends {
  const end = (address = "0.0.0.0", port = 0) => ({ address: plainAddress(address), port });
  return (
    relayed.get(socket) ?? {
      source: end(socket.remoteAddress, socket.remotePort),
      destination: end(socket.localAddress, socket.localPort),
    }
  );
}

export function originOf(socket: Socket, { isTls = false } = {}): Origin {
  return {
    address: relayed.get(socket)?.source.address ?? plainAddress(socket.remoteAddress ?? "unknown"),
    isTls,
    stays: new Stays(),
  };
}

/** Strips the prefix that an IPv6 listener adds to IPv4 addresses. */
function plainAddress(address: string): string {
  return address.startsWith("::ffff:") ? address.slice(7) : address;
}
