// Completes the HTTP upgrade of an exec, attach or port-forward request.

import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { promisify } from "node:util";
import type { ExecStream } from "../../../api/contract/exec/link.ts";
import { acceptWebSocket } from "../../../api/server/io/frame-web-socket.ts";
import { raceAbort } from "../../../lib/index.ts";
import { StatusError } from "../status.ts";

/** Marks a protocol that runs over SPDY, either directly or inside a WebSocket. */
const spdyPrefix = "SPDY/3.1+";
const maxMessageBytes = 2 ** 20;

export async function acceptUpgrade(
  request: IncomingMessage,
  { socket, head }: { readonly socket: Duplex; readonly head: Buffer },
  protocols: readonly string[],
): Promise<ExecStream> {
  const listOf = (header: string) => `${request.headers[header] ?? ""}`.split(/, */);
  const isWebSocket = request.headers.upgrade?.toLowerCase() === "websocket";
  const offered = isWebSocket
    ? listOf("sec-websocket-protocol")
    : listOf("x-stream-protocol-version").map((name) => spdyPrefix + name);
  const protocol = protocols.find((each) => offered.includes(each));
  if (protocol === undefined)
    throw new StatusError(
      "BadRequest",
      `This needs a WebSocket with the protocol ${protocols.join(" or ")}. Use kubectl 1.30 or newer.`,
    );
  if (isWebSocket)
    return await acceptWebSocket(request, socket, head, { protocol, maxMessageBytes });
  if (head.length > 0) socket.unshift(head);
  socket.write(
    `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\nX-Stream-Protocol-Version: ${protocol.slice(spdyPrefix.length)}\r\n\r\n`,
  );
  const write = promisify<Uint8Array, void>(socket.write.bind(socket));
  return {
    send: (bytes, { signal }) => raceAbort(write(bytes), signal),
    frames: () => socket,
    close: async () => void socket.end(),
    abort: () => socket.destroy(),
  };
}
