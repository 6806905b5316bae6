// Accepts API connections that the proxy forwards with a PROXY protocol header.

import { createServer, type Server, type Socket } from "node:net";
import { readProxyHeader } from "../../../proxy/index.ts";

/** The proxy sends the header immediately. */
const headerTimeoutMs = 10_000;

/**
 * Strips the PROXY header and passes on the client's address. This needs a separate socket: on one
 * that clients reach directly, they could forge the header.
 */
export function createProxyProtocolServer(
  onConnection: (socket: Socket, from: string | undefined) => void,
): Server {
  return createServer({ allowHalfOpen: true }, (socket) => {
    const destroy = () => socket.destroy();
    let bytes = Buffer.alloc(0);
    const read = (chunk: Buffer) => {
      bytes = Buffer.concat([bytes, chunk]);
      const header = readProxyHeader(bytes);
      if (header.kind === "malformed") destroy();
      if (header.kind !== "header") return;
      socket.pause().off("data", read).off("end", destroy).setTimeout(0).off("timeout", destroy);
      socket.unshift(bytes.subarray(header.length));
      onConnection(socket, header.addresses?.source.address);
      socket.resume();
    };
    socket.on("error", destroy).on("end", destroy).on("data", read);
    socket.setTimeout(headerTimeoutMs, destroy);
  });
}
