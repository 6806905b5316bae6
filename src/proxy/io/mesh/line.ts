// Reads and writes the TLS connection that underlies a mesh link.

import type { TLSSocket } from "node:tls";
import type { FrameReader } from "../../call-frames.ts";
import { readLent } from "../sockets/direct-io.ts";
import { turn } from "../sockets/turn.ts";
import { WaitingRead } from "../sockets/waiting-read.ts";

type LineOptions = {
  readonly reader: Pick<FrameReader, "read">;
  /** Called when the connection ends or the peer violates the protocol. */
  readonly onOver: () => void;
};

/** Under load, short reads are deferred until after pending writes. */
export class Line {
  readonly #socket: TLSSocket;
  #reads = 0;

  constructor(socket: TLSSocket, { reader, onOver }: LineOptions) {
    this.#socket = socket;
    const parse = (chunk: Uint8Array) => {
      if (!reader.read(chunk)) onOver();
    };
    const deferred = new WaitingRead(turn.lateReads, { onWaited: parse });
    readLent(socket, (chunk) => {
      this.#reads += 1;
      if (deferred.keep(chunk)) return;
      deferred.deliver();
      parse(chunk);
    });
    for (const event of ["end", "close"]) {
      socket.once(event, () => {
        deferred.deliver();
        onOver();
      });
    }
  }

  /** Number of reads so far; shows whether the peer is alive. */
  get reads(): number {
    return this.#reads;
  }

  get isWritable(): boolean {
    return this.#socket.writable;
  }

  /** The caller must not change `bytes` until `onSent` is called. */
  write(bytes: Uint8Array, onSent: (error?: Error | null) => void): void {
    this.#socket.write(bytes, onSent);
  }

  end(): void {
    this.#socket.end();
  }

  destroy(): void {
    this.#socket.destroy();
  }
}
