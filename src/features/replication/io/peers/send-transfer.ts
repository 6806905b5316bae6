// The sending side of a transfer. See `protocol.ts`.

import { randomUUID } from "node:crypto";
import { promisify } from "node:util";
import { constants, zstdCompress } from "node:zlib";
import { batchChunks } from "../../../../lib/chunks.ts";
import {
  type Abortable,
  abortOnDispose,
  backoffMs,
  Cell,
  type NodeId,
  raceAbort,
  whenCell,
  withTimeout,
} from "../../../../lib/index.ts";
import { formatDuration } from "../../../../lib/units.ts";
import {
  awaitPeer,
  NetworkError,
  openDuplex,
  type PeerStream,
  type RpcHost,
} from "../../../../transport/index.ts";
import { decodeMessage, encodeMessage } from "../../../../transport/rpc.ts";
import type { TransferRequest } from "../../replicator/deps.ts";
import {
  type Block,
  blockBytes,
  heartbeatMs,
  stallTimeoutMs,
  statusSchema,
  transferProtocol,
  windowBlocks,
  zstdChunkBytes,
} from "./protocol.ts";

const compress = promisify(zstdCompress);
const compression = {
  chunkSize: zstdChunkBytes,
  params: { [constants.ZSTD_c_compressionLevel]: 1 },
};
const silenceTimeoutMs = 5 * heartbeatMs;

export class TransferSender {
  readonly #host: RpcHost;
  readonly #node: NodeId;
  readonly #request: TransferRequest;
  readonly #id = randomUUID();
  readonly #unacknowledged = new Cell<readonly Block[]>([]);
  #consumed = 0;
  #advancedAtMs: number;
  #retries = 0;

  constructor(host: RpcHost, node: NodeId, request: TransferRequest) {
    this.#host = host;
    this.#node = node;
    this.#request = request;
    this.#advancedAtMs = host.clock.monotonic();
  }

  /** Resolves once the receiver has stored the snapshot. */
  async send(source: AsyncIterable<Uint8Array>, { signal }: Abortable): Promise<void> {
    using running = new DisposableStack();
    const options = { signal: abortOnDispose(running) };
    const delivered = this.#deliver(options);
    const read = this.#read(source, options);
    // The receiver may finish first, if it has the snapshot already.
    await raceAbort(Promise.race([delivered, read.then(() => delivered)]), signal);
  }

  async #read(source: AsyncIterable<Uint8Array>, options: Abortable): Promise<void> {
    let index = 0;
    const append = async (bytes: Uint8Array) => {
      await whenCell(this.#unacknowledged, ({ length }) => length < windowBlocks, options);
      this.#unacknowledged.set([...this.#unacknowledged.get(), { index, bytes }]);
      index += 1;
    };
    // Half a block, so that a batch rarely needs splitting.
    for await (const batch of batchChunks(source, blockBytes / 2)) {
      for (let at = 0; at < batch.length; at += blockBytes)
        await append(await compress(batch.subarray(at, at + blockBytes), compression));
    }
    await append(new Uint8Array());
  }

  async #deliver(options: Abortable): Promise<void> {
    for (;;) {
      try {
        return await this.#connect(options);
      } catch (error) {
        // A transfer that has not begun loses nothing by starting again, with a newer snapshot.
        if (!(error instanceof NetworkError) || this.#consumed === 0 || this.#isStalled())
          throw error;
      }
      await this.#host.clock.sleep(
        backoffMs(this.#retries, { initialMs: 100, maxMs: 5_000 }),
        options,
      );
      this.#retries += 1;
    }
  }

  async #connect({ signal }: Abortable): Promise<void> {
    const stream = await openDuplex(this.#host, transferProtocol, this.#node, { signal });
    let isStored = false;
    using connection = new DisposableStack();
    // A stream that ends cleanly leaves its connection for the next cycle.
    connection.defer(() => isStored || stream.abort(new Error("The transfer was interrupted.")));
    // A failed write also fails the read, which may first deliver the receiver's reason.
    this.#write(stream, { signal: abortOnDispose(connection) }).catch(() => undefined);
    const frames = stream.frames()[Symbol.asyncIterator]();
    const next = () =>
      withTimeout(this.#host.clock, { timeoutMs: silenceTimeoutMs, signal }, (limit) =>
        awaitPeer(frames.next(), { signal: limit, peer: this.#node }),
      );
    for (let frame = await next(); !frame.done; frame = await next()) {
      const status = decodeMessage(statusSchema, frame.value);
      if (status.kind === "failed") throw new Error(status.message);
      if (status.kind === "receiving") this.#acknowledge(status.consumed);
      else isStored = true;
    }
    if (!isStored)
      throw new NetworkError("unreachable", "The standby ended the transfer. Check its daemon.");
    await stream.close();
  }

  async #write(stream: PeerStream, options: Abortable): Promise<void> {
    const open = { id: this.#id, isResumed: this.#consumed > 0, request: this.#request };
    await stream.send(encodeMessage(open), options);
    let sent = -1;
    const isUnsent = ({ index }: Block) => index > sent;
    for (;;) {
      const blocks = await whenCell(this.#unacknowledged, (kept) => kept.some(isUnsent), options);
      for (const block of blocks.filter(isUnsent)) {
        await stream.send(encodeMessage(block), options);
        sent = block.index;
      }
    }
  }

  #acknowledge(consumed: number): void {
    if (consumed > this.#consumed) {
      this.#consumed = consumed;
      this.#advancedAtMs = this.#host.clock.monotonic();
      this.#retries = 0;
      this.#unacknowledged.set(this.#unacknowledged.get().filter(({ index }) => index >= consumed));
    } else if (this.#isStalled()) {
      throw new Error(
        `A transfer made no progress for ${formatDuration(stallTimeoutMs)}. Check the disks of both nodes.`,
      );
    }
  }

  #isStalled(): boolean {
    return this.#host.clock.monotonic() - this.#advancedAtMs > stallTimeoutMs;
  }
}
