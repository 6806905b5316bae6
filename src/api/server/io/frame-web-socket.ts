// Carries exec frames over a WebSocket, for browsers and Kubernetes clients.

import { on } from "node:events";
import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { type WebSocket, WebSocketServer } from "ws";
import { raceAbort } from "../../../lib/index.ts";
import { execSubprotocol } from "../../contract/browser-session.ts";
import type { ExecStream } from "../../contract/exec/link.ts";
import { maxExecFrameBytes } from "../../contract/http.ts";

/** Number of unread frames at which the connection is paused. */
const maxUnread = 16;

/** Completes the WebSocket handshake. Each frame is one message, binary by default. */
export async function acceptWebSocket(
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
  { protocol = execSubprotocol, maxMessageBytes = maxExecFrameBytes, isText = false } = {},
): Promise<ExecStream> {
  const handshakes = new WebSocketServer({
    noServer: true,
    clientTracking: false,
    maxPayload: maxMessageBytes,
    handleProtocols: (offered) => offered.has(protocol) && protocol,
  });
  const { promise, resolve, reject } = Promise.withResolvers<ExecStream>();
  const onClose = () => reject(new Error("The client disconnected."));
  if (socket.destroyed) onClose();
  socket.once("close", onClose);
  handshakes.handleUpgrade(request, socket, head, (webSocket) =>
    resolve(toExecStream(webSocket, isText)),
  );
  return await promise;
}

function toExecStream(webSocket: WebSocket, isText: boolean): ExecStream {
  // The next read or send reports the error.
  webSocket.on("error", () => undefined);
  const messages = on(webSocket, "message", { close: ["close"], highWaterMark: maxUnread });
  return {
    send: async (frame, { signal }) => {
      signal.throwIfAborted();
      const { promise, resolve, reject } = Promise.withResolvers<void>();
      webSocket.send(frame, { binary: !isText }, (error) => (error ? reject(error) : resolve()));
      await raceAbort(promise, signal);
    },
    async *frames() {
      for await (const [message] of messages) yield message as Buffer;
    },
    // kubectl treats any status but "normal closure" as an error.
    close: async () => webSocket.close(1000),
    abort: () => webSocket.terminate(),
  };
}
