import type { Socket } from "node:net";
import { isHttp2Preface } from "../../http/first-words.ts";
import { ClientConnection } from "../http1/client-connection.ts";
import type { Arrival } from "../http1/dispatch.ts";
import { Http2Connection } from "../http2/http2-connection.ts";
import { headTimeoutMs } from "../limits.ts";
import { lendReads } from "../sockets/wire.ts";
import type { ServedConnection } from "./tcp-listener.ts";

/** Serves a cleartext connection as HTTP/1 or HTTP/2, depending on its first bytes. */
export class AnyHttp implements ServedConnection {
  readonly #socket: Socket;
  readonly #arrival: Arrival;
  readonly #sinceMs: number;
  #served: ServedConnection | undefined;

  constructor(socket: Socket, arrival: Arrival) {
    this.#socket = socket;
    this.#arrival = arrival;
    this.#sinceMs = arrival.context.nowMs();
    if (!lendReads(socket, this)) socket.once("data", (chunk: Buffer) => this.onData(chunk));
    socket.on("end", () => this.#served ?? socket.destroy());
    if (socket.isPaused()) socket.resume();
  }

  get idleSinceMs(): number | undefined {
    return this.#served ? this.#served.idleSinceMs : this.#sinceMs;
  }

  onData(first: Buffer): void {
    // Either version takes over the reads, but an HTTP/2 session returns them when it ends.
    if (this.#served !== undefined) return;
    const socket = this.#socket;
    if (isHttp2Preface(first)) {
      socket.pause().unshift(Buffer.from(first));
      this.#served = new Http2Connection(socket, this.#arrival);
    } else {
      const connection = new ClientConnection(socket, this.#arrival);
      this.#served = connection;
      connection.start(first);
    }
  }

  drain(): void {
    if (this.#served === undefined) this.destroy();
    else this.#served.drain();
  }

  drainSoon(): void {
    this.#served?.drainSoon();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  checkDeadline(nowMs: number): void {
    if (this.#served !== undefined) this.#served.checkDeadline(nowMs);
    else if (nowMs - this.#sinceMs >= headTimeoutMs) this.destroy();
  }
}
