// A connection to a pod's port, as the client's side of a native session.

import { Duplex, PassThrough } from "node:stream";
import { type ExecFrame, splitExecChunks } from "../../../../api/contract/exec/frames.ts";
import type { ExecChannel } from "../../../../api/contract/exec/link.ts";
import { type Abortable, raceAbort } from "../../../../lib/index.ts";

/** Takes what the pod sends. */
export type PortOutput = {
  write(bytes: Uint8Array, options: Abortable): Promise<void>;
  /** The pod has stopped sending, but may still read. Not called if the connection breaks. */
  end(): Promise<void>;
  /** The failure says why no connection was made, and is empty if one was. */
  close(failure: string): Promise<void>;
};

export class PortConnection implements ExecChannel {
  readonly #output: PortOutput;
  readonly #input = new PassThrough({ objectMode: true });
  readonly #frames = this.#input[Symbol.asyncIterator]();
  /** Resumes a `receive` that waits for room. */
  #resume: () => void = () => undefined;
  #isConnected = false;
  #failure = "";

  constructor(output: PortOutput) {
    this.#output = output;
    this.#input.on("drain", () => this.#resume()).on("close", () => this.#resume());
  }

  /** Takes bytes for the pod, and resolves when there is room for more. */
  async receive(bytes: Uint8Array, isLast = false): Promise<void> {
    const input = this.#input;
    if (input.destroyed) return;
    for (const chunk of splitExecChunks(bytes)) input.write({ kind: "input", bytes: chunk });
    if (isLast) input.write({ kind: "input_end" });
    if (!input.writableNeedDrain) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#resume = resolve;
    await promise;
  }

  async next(): Promise<ExecFrame | undefined> {
    return (await this.#frames.next().catch(() => undefined))?.value;
  }

  async send(frame: ExecFrame, options: Abortable): Promise<void> {
    if (frame.kind === "output") await this.#output.write(frame.bytes, options);
    else if (frame.kind === "output_end") await this.#output.end();
    else if (frame.kind === "ready") this.#isConnected = true;
    // kubectl exits on any error, which a connection that was merely reset does not deserve.
    else if (frame.kind === "error" && !this.#isConnected && !this.#input.destroyed)
      this.#failure = frame.message;
  }

  async close(): Promise<void> {
    this.abort();
    await this.#output.close(this.#failure);
  }

  abort(): void {
    this.#input.destroy();
  }
}

/** Opens a connection that Node's HTTP and TLS clients can use as their socket. */
export function openPortSocket(connect: (channel: ExecChannel) => Promise<void>): Duplex {
  let demand = Promise.withResolvers<void>();
  let hasEnded = false;
  const connection = new PortConnection({
    write: async (bytes, { signal }) => {
      demand = Promise.withResolvers();
      if (!socket.destroyed && !socket.push(bytes)) await raceAbort(demand.promise, signal);
    },
    end: async () => {
      hasEnded = true;
      socket.push(null);
    },
    close: async (failure) => {
      if (!hasEnded) socket.destroy(new Error(failure || "The connection was reset."));
    },
  });
  const socket: Duplex = new Duplex({
    read: () => demand.resolve(),
    write: (bytes, _encoding, done) => void connection.receive(bytes).then(() => done()),
    destroy: (error, done) => {
      connection.abort();
      demand.resolve();
      done(error);
    },
  });
  connect(connection).catch((error: Error) => socket.destroy(error));
  return socket;
}
