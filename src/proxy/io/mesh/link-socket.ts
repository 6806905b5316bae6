// Reads and writes the TLS connection that underlies a mesh link.

import type { TLSSocket } from "node:tls";
import type { MeshFrameReader } from "../../mesh-frames.ts";
import { DeferredRead } from "../sockets/deferred-read.ts";
import { readBorrowed } from "../sockets/direct-io.ts";
import { ioBatcher } from "../sockets/io-batcher.ts";

type LinkSocketOptions = {
  readonly reader: Pick<MeshFrameReader, "read">;
  /** Called when the connection ends or the peer violates the protocol. */
  readonly onEnd: () => void;
};

/** Under load, short reads are deferred until after pending writes. */
export class LinkSocket {
  readonly #socket: TLSSocket;
  #reads = 0;

  constructor(socket: TLSSocket, { reader, onEnd }: LinkSocketOptions) {
    this.#socket = socket;
    const parse = (chunk: Uint8Array) => {
      if (!reader.read(chunk)) onEnd();
    };
    const deferred = new DeferredRead(ioBatcher.lateReads, { onDeferredRead: parse });
    readBorrowed(socket, (chunk) => {
      this.#reads += 1;
      if (deferred.defer(chunk)) return;
      deferred.deliver();
      parse(chunk);
    });
    for (const event of ["end", "close"]) {
      socket.once(event, () => {
        deferred.deliver();
        onEnd();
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
