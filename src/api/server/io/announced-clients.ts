import { createServer, type Server, type Socket } from "node:net";
import { readProxyHeader } from "../../../proxy/index.ts";

/** The proxy writes the header at once. */
const headerTimeoutMs = 10_000;

/**
 * Takes connections that the proxy hands on behind a PROXY header. They have a socket of their own:
 * on the one that an older proxy uses, a client could write that header himself.
 */
export function serveAnnounced(take: (socket: Socket, from: string | undefined) => void): Server {
  return createServer({ allowHalfOpen: true }, (socket) => {
    const giveUp = () => socket.destroy();
    let bytes = Buffer.alloc(0);
    const read = (chunk: Buffer) => {
      bytes = Buffer.concat([bytes, chunk]);
      const header = readProxyHeader(bytes);
      if (header.kind === "malformed") giveUp();
      if (header.kind !== "header") return;
      socket.pause().off("data", read).off("end", giveUp).setTimeout(0).off("timeout", giveUp);
      socket.unshift(bytes.subarray(header.length));
      take(socket, header.ends?.source.address);
      socket.resume();
    };
    socket.on("error", giveUp).on("end", giveUp).on("data", read);
    socket.setTimeout(headerTimeoutMs, giveUp);
  });
}
