// Peeks at a connection's TLS ClientHello to choose its handler by server name (SNI).

import type { Socket } from "node:net";
import { type Hello, readGreeting } from "../../http/server-name.ts";
import { clientHandshakeTimeoutMs, helloSilenceMs } from "../limits.ts";
import type { ServedConnection } from "./tcp-listener.ts";

type Choice = {
  /** Receives the socket paused, with no data consumed. `hello` is undefined if it is not TLS. */
  readonly serve: (hello: Hello | undefined) => ServedConnection;
  /** A service shares the port, and its protocol may be server-first. */
  readonly isShared: boolean;
  readonly sinceMs: number;
};

/** Holds a connection until its ClientHello is complete. The handler then reads from the start. */
export class ByServerName implements ServedConnection {
  readonly #socket: Socket;
  readonly #choice: Choice;
  #chunks: Buffer[] = [];
  #missingBytes = 1;
  #decided: ServedConnection | undefined;

  constructor(socket: Socket, choice: Choice) {
    this.#socket = socket;
    this.#choice = choice;
    socket.on("data", this.#onData).on("end", this.#onEnd).resume();
  }

  get idleSinceMs(): number | undefined {
    return this.#decided ? this.#decided.idleSinceMs : this.#choice.sinceMs;
  }

  drain(): void {
    if (this.#decided === undefined) this.destroy();
    else this.#decided.drain();
  }

  drainSoon(): void {
    this.#decided?.drainSoon();
  }

  destroy(): void {
    (this.#decided ?? this.#socket).destroy();
  }

  checkDeadline(nowMs: number): void {
    const { isShared, sinceMs } = this.#choice;
    if (this.#decided !== undefined) this.#decided.checkDeadline(nowMs);
    else if (nowMs - sinceMs >= clientHandshakeTimeoutMs) this.destroy();
    else if (isShared && this.#chunks.length === 0 && nowMs - sinceMs >= helloSilenceMs)
      this.#decide(undefined, undefined);
  }

  readonly #onEnd = (): void => this.destroy();

  readonly #onData = (chunk: Buffer): void => {
    this.#chunks.push(chunk);
    this.#missingBytes -= chunk.length;
    if (this.#missingBytes > 0) return;
    const bytes = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks);
    const greeting = readGreeting(bytes);
    if (greeting.kind === "incomplete") this.#missingBytes = greeting.needsBytes - bytes.length;
    else this.#decide(greeting.hello, bytes);
  };

  #decide(hello: Hello | undefined, read: Buffer | undefined): void {
    const socket = this.#socket;
    this.#chunks = [];
    socket.off("data", this.#onData).off("end", this.#onEnd).pause();
    if (read !== undefined) socket.unshift(read);
    this.#decided = this.#choice.serve(hello);
    // Adding a listener does not resume an explicitly paused socket.
    if (socket.listenerCount("data") > 0) socket.resume();
  }
}
