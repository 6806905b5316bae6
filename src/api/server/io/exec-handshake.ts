// Accepts or refuses the HTTP upgrade that opens an exec stream.

import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import type { ErrorFields } from "../../../model/reasons/codes.ts";
import { FrameSocket } from "../../client/io/frame-socket.ts";
import type { ExecStream } from "../../contract/exec/link.ts";
import { execPath, execProtocol } from "../../contract/http.ts";
import {
  createProblem,
  type ProblemCode,
  problemStatus,
  RateLimitError,
} from "../../contract/problem.ts";

/** The CLI upgrades to the exec protocol. Browsers can only upgrade to a WebSocket. */
export function isExecUpgrade({ url, headers }: IncomingMessage): boolean {
  const protocol = headers.upgrade?.toLowerCase();
  return url === execPath && (protocol === execProtocol || protocol === "websocket");
}

/** Completes the upgrade. Rejects if the client has disconnected or its handshake is invalid. */
export async function acceptExecStream(
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
): Promise<ExecStream> {
  if (request.headers.upgrade?.toLowerCase() !== execProtocol) {
    const { acceptWebSocket } = await import("./frame-web-socket.ts");
    return await acceptWebSocket(request, socket, head);
  }
  if (head.byteLength > 0) socket.unshift(head);
  socket.write(
    `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${execProtocol}\r\n\r\n`,
  );
  return new FrameSocket(socket);
}

export function refuseUpgrade(
  socket: Duplex,
  code: ProblemCode,
  detail: string,
  fields?: ErrorFields,
): void {
  const body = JSON.stringify(createProblem(code, detail, fields));
  const retryAfter =
    fields instanceof RateLimitError ? `Retry-After: ${fields.retryAfterSeconds}\r\n` : "";
  socket.end(
    `HTTP/1.1 ${problemStatus[code]} Refused\r\n${retryAfter}Content-Type: application/problem+json\r\nContent-Length: ${Buffer.byteLength(body)}\r\nConnection: close\r\n\r\n${body}`,
    // A client could keep its side open, and with it a session's place.
    () => socket.destroy(),
  );
}
