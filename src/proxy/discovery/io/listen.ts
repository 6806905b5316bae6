// Binds TCP and UDP sockets for service discovery, reusing those inherited in a hot restart.

import { createSocket, type Socket as DatagramSocket } from "node:dgram";
import { once } from "node:events";
import { createServer, isIPv6, type Server } from "node:net";
import { takeInheritedSocket } from "../../../lib/io/inherited-sockets.ts";

/**
 * UDP receive buffer, capped by `net.core.rmem_max`. The default holds only 256 queries, and a
 * client takes seconds to retry a lost one.
 */
const receiveBufferBytes = 1 << 20;

/**
 * Ignores errors after binding: they affect one connection or datagram, or are transient (EMFILE).
 */
export function ignoreSocketError(): void {
  // The next one may succeed.
}

/** Rejects if the port cannot be bound. Connections are accepted paused and half-open. */
export async function listenTcp(host: string, port: number): Promise<Server> {
  const server = createServer({ pauseOnConnect: true, allowHalfOpen: true, noDelay: true });
  const where = takeInheritedSocket({ protocol: "tcp", host, port }) ?? { host, port };
  await once(server.listen(where, 4096), "listening");
  return server.on("error", ignoreSocketError);
}

export async function listenUdp(address: string, port: number): Promise<DatagramSocket> {
  const socket = createSocket({
    type: isIPv6(address) ? "udp6" : "udp4",
    recvBufferSize: receiveBufferBytes,
  });
  try {
    const bound = once(socket, "listening");
    socket.bind(takeInheritedSocket({ protocol: "udp", host: address, port }) ?? { address, port });
    await bound;
  } catch (error) {
    socket.close();
    throw error;
  }
  return socket.on("error", ignoreSocketError);
}
