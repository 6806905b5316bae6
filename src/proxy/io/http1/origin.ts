import type { Socket } from "node:net";
import { Stays } from "../../balancer/stays.ts";
import type { Ends } from "../../http/proxy-header.ts";

/** Where requests come from: one for each connection of a client, shared by all its requests. */
export type Origin = {
  readonly address: string;
  readonly isTls: boolean;
  /** The replicas that it has used. Absent: each request is balanced by itself. */
  readonly stays?: Stays | undefined;
  /** Of one call of gRPC, which only HTTP/2 can carry on. */
  readonly isGrpc?: boolean;
};

/** Of connections that came by a relay: those of its client's connection. */
const relayed = new WeakMap<Socket, Ends>();

export function noteEnds(socket: Socket, ends: Ends): void {
  relayed.set(socket, ends);
}

/** Who called, and what. */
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

/** An IPv4 address as such, also where the listener is an IPv6 one. */
function plainAddress(address: string): string {
  return address.startsWith("::ffff:") ? address.slice(7) : address;
}
