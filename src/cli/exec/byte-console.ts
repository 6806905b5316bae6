import type { ApiClient } from "../../api/client/client.ts";
import {
  ConsoleLink,
  type ConsoleRequest,
  consoleChunks,
} from "../../api/contract/console/index.ts";
import { ApiError } from "../../api/contract/index.ts";
import type { Abortable } from "../../lib/index.ts";
import { systemClock } from "../../lib/io/system.ts";
import { refuseOldDaemon } from "../session/too-old.ts";

/** A console that carries files or a connection: no terminal, and no exit code. */
export class ByteConsole implements AsyncDisposable {
  readonly #link: ConsoleLink;
  readonly #signal: AbortSignal;
  readonly #abort = () => this.#link.abort(this.#signal.reason);
  #hasEnded = false;

  private constructor(link: ConsoleLink, signal: AbortSignal) {
    this.#link = link;
    this.#signal = signal;
    signal.addEventListener("abort", this.#abort, { once: true });
  }

  /** Resolves when the other end is there. @throws ApiError with why it is not. */
  static async open(
    client: ApiClient,
    request: ConsoleRequest,
    { signal }: Abortable,
  ): Promise<ByteConsole> {
    const link = new ConsoleLink(await client.openConsole({ signal }), systemClock);
    const console = new ByteConsole(link, signal);
    try {
      await link.send({ kind: "request", request }, { signal });
      await console.#next();
      return console;
    } catch (error) {
      await console[Symbol.asyncDispose]();
      return refuseOldDaemon(error);
    }
  }

  /** All of it, and then that nothing more comes. Rejects with what reading it throws. */
  async send(bytes: AsyncIterable<Uint8Array>): Promise<void> {
    const wanted = { signal: this.#signal };
    // Who no longer listens says why in the output.
    const isSent = (frame: Parameters<ConsoleLink["send"]>[0]) =>
      this.#link.send(frame, wanted).then(
        () => true,
        () => false,
      );
    for await (const run of bytes) {
      for (const chunk of consoleChunks(run)) {
        if (this.#hasEnded || !(await isSent({ kind: "input", bytes: chunk }))) return;
      }
    }
    await isSent({ kind: "input_end" });
  }

  /** Ends where the output does; of a connection, that is before `ended`. */
  async *output(): AsyncIterable<Uint8Array> {
    for (let frame = await this.#next(); frame.kind === "output"; frame = await this.#next()) {
      yield frame.bytes;
    }
  }

  /** Resolves when the other end has all that was sent, and has nothing more to say. */
  async ended(): Promise<void> {
    while (!this.#hasEnded) await this.#next();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#signal.removeEventListener("abort", this.#abort);
    if (this.#hasEnded) await this.#link.close();
    else this.#link.abort(new Error("The console is no longer wanted."));
  }

  async #next() {
    const frame = await this.#link.next();
    if (frame === undefined)
      throw new ApiError("unreachable", "The daemon went away before the end.");
    this.#hasEnded = frame.kind === "error" || frame.kind === "exited";
    if (frame.kind === "error") throw new ApiError(frame.code, frame.message, frame);
    return frame;
  }
}
