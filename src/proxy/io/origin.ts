import type { Socket } from "node:net";
import { Stays } from "../stays.ts";

/** Where requests come from: one for each connection of a client, shared by all its requests. */
export type Origin = {
  readonly address: string;
  readonly isTls: boolean;
  /** The replicas that it has used. Absent: each request is balanced by itself. */
  readonly stays?: Stays | undefined;
  /** Of one call of gRPC, which only HTTP/2 can carry on. */
  readonly isGrpc?: boolean;
};

export function originOf(socket: Socket, { isTls = false } = {}): Origin {
  return { address: plainAddress(socket.remoteAddress ?? "unknown"), isTls, stays: new Stays() };
}

/** An IPv4 address as such, also where the listener is an IPv6 one. */
function plainAddress(address: string): string {
  return address.startsWith("::ffff:") ? address.slice(7) : address;
}
