import { createSocket, type Socket as DatagramSocket } from "node:dgram";
import { once } from "node:events";
import { createServer, isIPv6, type Server } from "node:net";
import { takeSocket } from "../../../lib/io/listening.ts";

/**
 * Room for datagrams while the proxy is busy, as far as `net.core.rmem_max` allows. The usual holds
 * 256 questions, and who has lost one asks again only after seconds.
 */
const waitingBytes = 1 << 20;

/** Errors that follow are of one connection or datagram, or of a moment without descriptors. */
export function ignore(): void {
  // The next one may succeed.
}

/** Rejects when the port cannot be had. Its connections come paused and half-open. */
export async function listenTcp(host: string, port: number): Promise<Server> {
  const server = createServer({ pauseOnConnect: true, allowHalfOpen: true, noDelay: true });
  const where = takeSocket({ protocol: "tcp", host, port }) ?? { host, port };
  await once(server.listen(where, 4096), "listening");
  return server.on("error", ignore);
}

export async function listenUdp(address: string, port: number): Promise<DatagramSocket> {
  const socket = createSocket({
    type: isIPv6(address) ? "udp6" : "udp4",
    recvBufferSize: waitingBytes,
  });
  try {
    const bound = once(socket, "listening");
    socket.bind(takeSocket({ protocol: "udp", host: address, port }) ?? { address, port });
    await bound;
  } catch (error) {
    socket.close();
    throw error;
  }
  return socket.on("error", ignore);
}
