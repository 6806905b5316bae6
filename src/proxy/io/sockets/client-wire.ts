import type { Socket } from "node:net";
import { leftSilenceMs, pipelinedMaxBytes } from "../limits.ts";
import { keepAliveDelayMs } from "./connect-tcp.ts";
import { wasReset } from "./direct-io.ts";
import { noBytes, Wire } from "./wire.ts";

/**
 * An HTTP/1 client's socket. Buffers pipelined input and detects a client that has disconnected.
 */
export class ClientWire extends Wire {
  readonly #socket: Socket;
  #held: Buffer | undefined;
  #inputEnd: "none" | "before-response" | "during-response" = "none";
  #answer: "none" | "first-byte" | "begun" = "none";

  constructor(socket: Socket) {
    super(socket);
    this.#socket = socket;
  }

  get isHolding(): boolean {
    return this.#held !== undefined;
  }

  get hasInputEnded(): boolean {
    return this.#inputEnd !== "none";
  }

  /** Whether the final response has started. */
  get hasAnswered(): boolean {
    return this.#answer === "begun";
  }

  /** Buffers input, and pauses a client that pipelines too much. */
  hold(lent: Buffer): void {
    this.#held = Buffer.concat([this.#held ?? noBytes, lent]);
    if (this.#held.length > pipelinedMaxBytes) this.pause();
  }

  /** Returns the buffered input followed by `borrowed`. */
  take(lent = noBytes): Buffer {
    const held = this.#held;
    this.#held = undefined;
    if (held === undefined) return lent;
    return lent.length === 0 ? held : Buffer.concat([held, lent]);
  }

  inputEnded(): void {
    this.#inputEnd = this.hasAnswered ? "during-response" : "before-response";
  }

  /** Writes response data. A head must be complete and at the start of `before`. */
  answer(before: string, lent: Buffer, after: string): boolean {
    if (this.#answer === "begun") return this.writeLent(before, lent, after);
    const text = this.#answer === "first-byte" ? before.slice(1) : before;
    this.#answer =
      before[statusAt] === "1" && !before.startsWith("101", statusAt) ? "none" : "begun";
    return this.writeLent(text, lent, after);
  }

  answerEnded(): void {
    this.#answer = "none";
  }

  /**
   * Polled while the replica is silent. A closed client looks half-closed until data is sent to it,
   * so this sends the `H` that starts every response and checks for a reset. EOF during a response
   * counts as a disconnect.
   */
  hasLeft(silentMs: number): boolean {
    if (silentMs >= keepAliveDelayMs) this.#socket.setKeepAlive(true, keepAliveDelayMs);
    if (this.#inputEnd === "none") return false;
    if (this.#inputEnd === "during-response") return silentMs >= leftSilenceMs;
    if (this.#answer === "none") {
      this.#answer = "first-byte";
      this.write("H");
      this.flush();
    }
    return wasReset(this.#socket);
  }
}

const statusAt = "HTTP/1.1 ".length;
