import type { Socket } from "node:net";
import { leftSilenceMs, pipelinedMaxBytes } from "../limits.ts";
import { keepAliveDelayMs } from "./connect-tcp.ts";
import { wasReset } from "./direct-io.ts";
import { noBytes, Wire } from "./wire.ts";

/** The wire to a client: keeps input for its turn, and finds out whether anybody is still there. */
export class ClientWire extends Wire {
  readonly #socket: Socket;
  #held: Buffer | undefined;
  #inputEnd: "none" | "before-answer" | "within-answer" = "none";
  #answer: "none" | "first-octet" | "begun" = "none";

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

  /** Whether the final answer has begun. */
  get hasAnswered(): boolean {
    return this.#answer === "begun";
  }

  /** Stops a client that sends too far ahead. */
  hold(lent: Buffer): void {
    this.#held = Buffer.concat([this.#held ?? noBytes, lent]);
    if (this.#held.length > pipelinedMaxBytes) this.pause();
  }

  /** What was held, followed by `lent`. */
  take(lent = noBytes): Buffer {
    const held = this.#held;
    this.#held = undefined;
    if (held === undefined) return lent;
    return lent.length === 0 ? held : Buffer.concat([held, lent]);
  }

  inputEnded(): void {
    this.#inputEnd = this.hasAnswered ? "within-answer" : "before-answer";
  }

  /** A head comes whole, at the start of `before`. */
  answer(before: string, lent: Buffer, after: string): boolean {
    if (this.#answer === "begun") return this.writeLent(before, lent, after);
    const text = this.#answer === "first-octet" ? before.slice(1) : before;
    this.#answer =
      before[statusAt] === "1" && !before.startsWith("101", statusAt) ? "none" : "begun";
    return this.writeLent(text, lent, after);
  }

  answerEnded(): void {
    this.#answer = "none";
  }

  /**
   * Asked now and then while the replica is silent. A client that has left looks like one that has
   * only ended its request, until it is sent something: so it gets the octet with which every answer
   * begins, and if it has left, its machine resets. Who ends within an answer has had enough of it.
   */
  hasLeft(silentMs: number): boolean {
    if (silentMs >= keepAliveDelayMs) this.#socket.setKeepAlive(true, keepAliveDelayMs);
    if (this.#inputEnd === "none") return false;
    if (this.#inputEnd === "within-answer") return silentMs >= leftSilenceMs;
    if (this.#answer === "none") {
      this.#answer = "first-octet";
      this.write("H");
      this.flush();
    }
    return wasReset(this.#socket);
  }
}

const statusAt = "HTTP/1.1 ".length;
