// Carries exec frames over a WebSocket, for browsers.

import { on } from "node:events";
import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { type WebSocket, WebSocketServer } from "ws";
import { raceAbort } from "../../../lib/index.ts";
import { consoleSubprotocol } from "../../contract/browser-session.ts";
import type { ConsoleStream } from "../../contract/console/link.ts";
import { maxConsoleFrameBytes } from "../../contract/http.ts";

/** Number of unread frames at which the connection is paused. */
const maxUnread = 16;

const handshakes = new WebSocketServer({
  noServer: true,
  clientTracking: false,
  maxPayload: maxConsoleFrameBytes,
  handleProtocols: (offered) => offered.has(consoleSubprotocol) && consoleSubprotocol,
});

/** Completes the WebSocket handshake. Each frame is one binary message. */
export async function acceptWebSocket(
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
): Promise<ConsoleStream> {
  const { promise, resolve, reject } = Promise.withResolvers<ConsoleStream>();
  const gone = () => reject(new Error("The client disconnected."));
  if (socket.destroyed) gone();
  socket.once("close", gone);
  handshakes.handleUpgrade(request, socket, head, (webSocket) => resolve(streamOf(webSocket)));
  return await promise;
}

function streamOf(webSocket: WebSocket): ConsoleStream {
  // The next read or send reports the error.
  webSocket.on("error", () => undefined);
  const messages = on(webSocket, "message", { close: ["close"], highWaterMark: maxUnread });
  return {
    send: async (frame, { signal }) => {
      signal.throwIfAborted();
      const { promise, resolve, reject } = Promise.withResolvers<void>();
      webSocket.send(frame, (error) => (error ? reject(error) : resolve()));
      await raceAbort(promise, signal);
    },
    async *frames() {
      for await (const [message] of messages) yield message as Buffer;
    },
    close: async () => webSocket.close(),
    abort: () => webSocket.terminate(),
  };
}
