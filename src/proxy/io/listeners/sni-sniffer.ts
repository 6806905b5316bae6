// Peeks at a connection's TLS ClientHello to choose its handler by server name (SNI).

import type { Socket } from "node:net";
import { type ClientHello, parseClientHello } from "../../http/client-hello.ts";
import { clientHandshakeTimeoutMs, helloSilenceMs } from "../limits.ts";
import { DelegatingConnection } from "./delegating-connection.ts";
import type { ServedConnection } from "./tcp-listener.ts";

type SnifferOptions = {
  /** Receives the socket paused, with no data consumed. `hello` is undefined if it is not TLS. */
  readonly serve: (hello: ClientHello | undefined) => ServedConnection;
  /** A service shares the port, and its protocol may be server-first. */
  readonly isShared: boolean;
  readonly sinceMs: number;
};

/** Holds a connection until its ClientHello is complete. The handler then reads from the start. */
export class SniSniffer extends DelegatingConnection {
  readonly #socket: Socket;
  readonly #options: SnifferOptions;
  #chunks: Buffer[] = [];
  #missingBytes = 1;

  constructor(socket: Socket, options: SnifferOptions) {
    super();
    this.#socket = socket;
    this.#options = options;
    this.waitingSinceMs = options.sinceMs;
    socket.on("data", this.#onData).on("end", this.#onEnd).resume();
  }

  destroy(): void {
    (this.delegate ?? this.#socket).destroy();
  }

  protected checkWait(nowMs: number): void {
    const { isShared, sinceMs } = this.#options;
    if (nowMs - sinceMs >= clientHandshakeTimeoutMs) this.destroy();
    else if (isShared && this.#chunks.length === 0 && nowMs - sinceMs >= helloSilenceMs)
      this.#decide(undefined, undefined);
  }

  readonly #onEnd = (): void => this.destroy();

  readonly #onData = (chunk: Buffer): void => {
    this.#chunks.push(chunk);
    this.#missingBytes -= chunk.length;
    if (this.#missingBytes > 0) return;
    const bytes = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks);
    const result = parseClientHello(bytes);
    if (result.kind === "incomplete") this.#missingBytes = result.needsBytes - bytes.length;
    else this.#decide(result.hello, bytes);
  };

  #decide(hello: ClientHello | undefined, read: Buffer | undefined): void {
    const socket = this.#socket;
    this.#chunks = [];
    socket.off("data", this.#onData).off("end", this.#onEnd).pause();
    if (read !== undefined) socket.unshift(read);
    this.delegate = this.#options.serve(hello);
    // Adding a listener does not resume an explicitly paused socket.
    if (socket.listenerCount("data") > 0) socket.resume();
  }
}
