// Simulated exec sessions for the in-memory runtime.

import type {
  ContainerSession,
  ExecRequest,
  SessionOutcome,
  SessionOutput,
  TerminalSize,
} from "./container-session.ts";
import { OutputQueue } from "./output-queue.ts";

/** The API available to a simulated command on a {@link MemoryHost}. */
export type MemoryCommand = {
  readonly request: ExecRequest;
  /** Resolves when the reader can accept more. */
  print(stream: SessionOutput["stream"], text: string): Promise<void>;
  exit(exitCode: number): void;
  onInput(handler: (text: string) => void | Promise<void>): void;
  onInputEnd(handler: () => void): void;
  onResize(handler: (size: TerminalSize) => void): void;
  /** Aborted when the session closes or the container exits. */
  readonly closed: AbortSignal;
};

/** The session of a simulated command. */
export class MemorySession implements ContainerSession {
  readonly #queue = new OutputQueue();
  readonly #closed = new AbortController();
  readonly #ended = Promise.withResolvers<SessionOutcome>();
  readonly #stop: () => void;
  #onInput: (text: string) => void | Promise<void> = () => undefined;
  #onInputEnd: () => void = () => undefined;
  #onResize: (size: TerminalSize) => void = () => undefined;

  constructor(
    request: ExecRequest,
    program: (command: MemoryCommand) => void,
    signal: AbortSignal,
  ) {
    const abort = () => this.kill(signal.reason);
    signal.addEventListener("abort", abort, { once: true });
    this.#stop = () => signal.removeEventListener("abort", abort);
    program({
      request,
      print: (stream, text) => this.#queue.push({ stream, bytes: new TextEncoder().encode(text) }),
      exit: (exitCode) => {
        this.#queue.end();
        this.#ended.resolve({ kind: "exited", exitCode });
      },
      onInput: (handler) => {
        this.#onInput = handler;
      },
      onInputEnd: (handler) => {
        this.#onInputEnd = handler;
      },
      onResize: (handler) => {
        this.#onResize = handler;
      },
      closed: this.#closed.signal,
    });
  }

  /** Fails the streams. */
  kill(reason: unknown): void {
    this.#queue.fail(reason);
    this.#closed.abort();
  }

  /** Terminates the command because its container has exited. */
  endWithContainer(): void {
    this.#queue.end();
    this.#ended.resolve({ kind: "exited", exitCode: 137 });
    this.#closed.abort();
  }

  output(): AsyncIterable<SessionOutput> {
    return this.#queue.read();
  }

  async write(bytes: Uint8Array): Promise<void> {
    await this.#onInput(new TextDecoder().decode(bytes));
  }

  endInput(): void {
    this.#onInputEnd();
  }

  async resize(size: TerminalSize): Promise<void> {
    this.#onResize(size);
  }

  async outcome(): Promise<SessionOutcome> {
    return await this.#ended.promise;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop();
    this.kill(new Error("The session was closed."));
  }
}
