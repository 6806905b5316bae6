import type { Socket } from "node:net";
import { readGreeting } from "../server-name.ts";
import type { ProxyContext } from "./context.ts";
import { clientIdleTimeoutMs } from "./limits.ts";
import type { ServedConnection, ServeSocket } from "./tcp-listener.ts";

/** A connection until its client has said whom it wants. Who then gets it reads all from the start. */
export class ByServerName implements ServedConnection {
  readonly #socket: Socket;
  readonly #deadlineMs: number;
  #decided: ServedConnection | undefined;

  constructor(
    socket: Socket,
    choose: (serverName?: string) => ServeSocket,
    { nowMs }: ProxyContext,
  ) {
    this.#socket = socket;
    this.#deadlineMs = nowMs() + clientIdleTimeoutMs;
    const chunks: Buffer[] = [];
    let missingBytes = 1;
    const onEnd = () => socket.destroy();
    const onData = (chunk: Buffer) => {
      chunks.push(chunk);
      missingBytes -= chunk.length;
      if (missingBytes > 0) return;
      const bytes = Buffer.concat(chunks);
      const greeting = readGreeting(bytes);
      if (greeting.kind === "incomplete") {
        missingBytes = greeting.needsBytes - bytes.length;
        return;
      }
      socket.off("data", onData).off("end", onEnd).pause().unshift(bytes);
      this.#decided = choose(greeting.serverName)(socket);
      // Listening does not wake a socket that was paused.
      if (socket.listenerCount("data") > 0) socket.resume();
    };
    socket.on("data", onData).once("end", onEnd);
  }

  drain(): void {
    this.#decided?.drain();
  }

  drainSoon(): void {
    if (this.#decided === undefined) this.destroy();
    else this.#decided.drainSoon();
  }

  destroy(): void {
    (this.#decided ?? this.#socket).destroy();
  }

  checkDeadline(nowMs: number): void {
    if (this.#decided === undefined && nowMs >= this.#deadlineMs) this.destroy();
    this.#decided?.checkDeadline(nowMs);
  }
}
