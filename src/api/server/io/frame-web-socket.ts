import { on } from "node:events";
import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { type WebSocket, WebSocketServer } from "ws";
import { raceAbort } from "../../../lib/index.ts";
import { consoleSubprotocol } from "../../contract/browser-session.ts";
import type { ConsoleStream } from "../../contract/console/link.ts";
import { maxConsoleFrameBytes } from "../../contract/http.ts";

/** So many frames may wait for their reader before the connection is read no further. */
const maxUnread = 16;

const handshakes = new WebSocketServer({
  noServer: true,
  clientTracking: false,
  maxPayload: maxConsoleFrameBytes,
  handleProtocols: (offered) => offered.has(consoleSubprotocol) && consoleSubprotocol,
});

/** The frames of a console over a WebSocket: each is one binary message. */
export async function acceptWebSocket(
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
): Promise<ConsoleStream> {
  const { promise, resolve, reject } = Promise.withResolvers<ConsoleStream>();
  const gone = () => reject(new Error("The client has gone."));
  if (socket.destroyed) gone();
  socket.once("close", gone);
  handshakes.handleUpgrade(request, socket, head, (webSocket) => resolve(streamOf(webSocket)));
  return await promise;
}

function streamOf(webSocket: WebSocket): ConsoleStream {
  // Whoever reads or sends learns of it.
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
