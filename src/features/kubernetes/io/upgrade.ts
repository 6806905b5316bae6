// Completes the HTTP upgrade of a request for a session or for logs.

import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { promisify } from "node:util";
import type { ExecStream } from "../../../api/contract/exec/link.ts";
import { acceptWebSocket } from "../../../api/server/io/frame-web-socket.ts";
import { raceAbort } from "../../../lib/index.ts";
import { spdyPrefix, type UpgradedStream } from "../api/request.ts";
import { StatusError } from "../status.ts";

const maxMessageBytes = 2 ** 20;

export async function acceptUpgrade(
  request: IncomingMessage,
  { socket, head }: { readonly socket: Duplex; readonly head: Buffer },
  protocols: readonly string[],
): Promise<UpgradedStream> {
  const listOf = (header: string) => `${request.headers[header] ?? ""}`.split(/, */);
  const isWebSocket = request.headers.upgrade?.toLowerCase() === "websocket";
  const offered = isWebSocket
    ? listOf("sec-websocket-protocol")
    : listOf("x-stream-protocol-version").map((name) => spdyPrefix + name);
  const protocol = protocols.find((each) => offered.includes(each));
  if (protocol === undefined)
    throw new StatusError(
      "BadRequest",
      `Cannot upgrade to "${offered.join(", ")}". Offer one of: ${protocols.filter(Boolean).join(", ")}`,
    );
  if (isWebSocket) {
    const isText = protocol.includes("base64.");
    const options = { protocol, maxMessageBytes, isText };
    const stream = await acceptWebSocket(request, socket, head, options);
    return { ...(isText ? withBase64(stream, protocol) : stream), protocol };
  }
  if (head.length > 0) socket.unshift(head);
  socket.write(
    `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\nX-Stream-Protocol-Version: ${protocol.slice(spdyPrefix.length)}\r\n\r\n`,
  );
  const write = promisify<Uint8Array, void>(socket.write.bind(socket));
  return {
    protocol,
    send: (bytes, { signal }) => raceAbort(write(bytes), signal),
    frames: () => socket,
    close: async () => void socket.end(),
    abort: () => socket.destroy(),
  };
}

/** In these protocols, a message is base64 text, and its channel is a digit before that. */
function withBase64(stream: ExecStream, protocol: string): ExecStream {
  const prefixLength = protocol.endsWith("channel.k8s.io") ? 1 : 0;
  const zero = "0".charCodeAt(0);
  return {
    ...stream,
    send: (message, options) => {
      const channel = message.subarray(0, prefixLength).map((byte) => byte + zero);
      const text = Buffer.from(message.subarray(prefixLength)).toString("base64");
      return stream.send(Buffer.concat([channel, Buffer.from(text)]), options);
    },
    async *frames() {
      for await (const message of stream.frames()) {
        const channel = message.subarray(0, prefixLength).map((digit) => digit - zero);
        const text = Buffer.from(message.subarray(prefixLength)).toString();
        yield Buffer.concat([channel, Buffer.from(text, "base64")]);
      }
    },
  };
}
