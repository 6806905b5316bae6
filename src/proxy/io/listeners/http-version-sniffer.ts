import type { Socket } from "node:net";
import { isHttp2Preface } from "../../http/sniff-protocol.ts";
import { ClientConnection } from "../http1/client-connection.ts";
import type { Downstream } from "../http1/dispatch.ts";
import { Http2Connection } from "../http2/http2-connection.ts";
import { headTimeoutMs } from "../limits.ts";
import { readIntoSharedBuffer } from "../sockets/batched-socket.ts";
import { DelegatingConnection } from "./delegating-connection.ts";

/** Serves a cleartext connection as HTTP/1 or HTTP/2, depending on its first bytes. */
export class HttpVersionSniffer extends DelegatingConnection {
  readonly #socket: Socket;
  readonly #downstream: Downstream;
  readonly #sinceMs: number;

  constructor(socket: Socket, downstream: Downstream) {
    super();
    this.#socket = socket;
    this.#downstream = downstream;
    this.#sinceMs = downstream.context.nowMs();
    this.waitingSinceMs = this.#sinceMs;
    if (!readIntoSharedBuffer(socket, this))
      socket.once("data", (chunk: Buffer) => this.onData(chunk));
    socket.on("end", () => this.delegate ?? socket.destroy());
    if (socket.isPaused()) socket.resume();
  }

  onData(first: Buffer): void {
    // Either version takes over the reads, but an HTTP/2 session returns them when it ends.
    if (this.delegate !== undefined) return;
    const socket = this.#socket;
    if (isHttp2Preface(first)) {
      socket.pause().unshift(Buffer.from(first));
      this.delegate = new Http2Connection(socket, this.#downstream);
    } else {
      const connection = new ClientConnection(socket, this.#downstream);
      this.delegate = connection;
      connection.start(first);
    }
  }

  destroy(): void {
    this.#socket.destroy();
  }

  protected checkWait(nowMs: number): void {
    if (nowMs - this.#sinceMs >= headTimeoutMs) this.destroy();
  }
}
