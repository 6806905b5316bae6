// The receiving side of transfers. See `protocol.ts`.

import { promisify } from "node:util";
import { zstdDecompress } from "node:zlib";
import type { z } from "zod";
import {
  type Abortable,
  abortOnDispose,
  Cell,
  type Clock,
  messageOf,
  type NodeId,
  raceAbort,
  Wakeup,
  whenCell,
  withTimeout,
} from "../../../../lib/index.ts";
import { type PeerStream, type RpcHost, serveDuplex } from "../../../../transport/index.ts";
import { decodeMessage, encodeMessage } from "../../../../transport/rpc.ts";
import type { ReplicationPeers } from "../../replicator/deps.ts";
import {
  type Block,
  blockBytes,
  blockSchema,
  heartbeatMs,
  openSchema,
  stallTimeoutMs,
  type TransferStatus,
  transferProtocol,
  windowBlocks,
  zstdChunkBytes,
} from "./protocol.ts";

const decompress = promisify(zstdDecompress);
/** Frees a connection whose sender has vanished. One that is alive gives up earlier. */
const idleTimeoutMs = 2 * stallTimeoutMs;

/** Passes incoming transfers to `store`. Disposal cancels them, and waits until they have ended. */
export function serveTransfers(
  host: RpcHost,
  store: ReplicationPeers["transfer"],
): AsyncDisposable {
  const { clock } = host;
  /** By sender and group. A new transfer replaces the last, which its sender has given up. */
  const transfers = new Map<string, IncomingTransfer>();
  const serving = new AsyncDisposableStack();
  serving.defer(
    async () => void (await Promise.all(transfers.values().map((each) => each.cancel()))),
  );
  const signal = abortOnDispose(serving);

  function attach(from: NodeId, { id, isResumed, request }: z.infer<typeof openSchema>) {
    const key = `${from} ${request.group}`;
    const last = transfers.get(key);
    if (last?.id === id) return last;
    if (isResumed) {
      const error = new Error(
        "The standby no longer has the interrupted transfer. It starts again.",
      );
      return new IncomingTransfer(id, clock, () => Promise.reject(error));
    }
    void last?.cancel();
    const transfer = new IncomingTransfer(id, clock, (bytes, options) =>
      store(from, request, bytes, options),
    );
    transfers.set(key, transfer);
    void transfer.ended.then(() => transfers.get(key) === transfer && transfers.delete(key));
    return transfer;
  }

  serveDuplex(host, transferProtocol, async (stream, from) => {
    const frames = stream.frames()[Symbol.asyncIterator]();
    const next = () =>
      withTimeout(clock, { timeoutMs: idleTimeoutMs, signal }, (limit) =>
        raceAbort(frames.next(), limit),
      );
    const first = await next();
    if (first.done) return await stream.close();
    const transfer = attach(from, decodeMessage(openSchema, first.value));
    using connection = new DisposableStack();
    const readBlocks = async () => {
      for (let frame = await next(); !frame.done; frame = await next())
        transfer.add(decodeMessage(blockSchema, frame.value));
    };
    await Promise.all([
      readBlocks(),
      transfer.report(stream, { signal: abortOnDispose(connection) }),
    ]);
  });
  return serving;
}

class IncomingTransfer {
  readonly id: string;
  readonly ended: Promise<void>;
  readonly #clock: Clock;
  readonly #cancel = new AbortController();
  readonly #queue = new Cell<readonly Block[]>([]);
  readonly #status = new Cell<TransferStatus>({ kind: "receiving", consumed: 0 });
  #received = 0;

  constructor(
    id: string,
    clock: Clock,
    store: (bytes: AsyncIterable<Uint8Array>, options: Abortable) => Promise<void>,
  ) {
    this.id = id;
    this.#clock = clock;
    const end = (status: TransferStatus) => {
      this.#cancel.abort();
      this.#status.set(status);
    };
    this.ended = store(this.#consume(), { signal: this.#cancel.signal }).then(
      () => end({ kind: "stored" }),
      (error: unknown) => end({ kind: "failed", message: messageOf(error) }),
    );
  }

  cancel(): Promise<void> {
    this.#cancel.abort(new Error("The standby has cancelled the transfer. It starts again."));
    return this.ended;
  }

  /** Ignores a block that an earlier connection has delivered. */
  add(block: Block): void {
    if (block.index < this.#received) return;
    if (block.index > this.#received || this.#queue.get().length >= windowBlocks)
      throw new Error(`Block ${block.index} of a transfer is outside the window.`);
    this.#received += 1;
    this.#queue.set([...this.#queue.get(), block]);
  }

  /** Sends the status on a connection until the transfer has ended. */
  async report(stream: PeerStream, { signal }: Abortable): Promise<void> {
    const changed = new Wakeup();
    using subscription = new DisposableStack();
    subscription.defer(this.#status.subscribe(() => changed.wake()));
    for (;;) {
      const status = this.#status.get();
      changed.reset();
      await stream.send(encodeMessage(status), { signal });
      if (status.kind !== "receiving") return await stream.close();
      await changed.wait(this.#clock, { atMostMs: heartbeatMs, signal });
      signal.throwIfAborted();
    }
  }

  async *#consume(): AsyncIterable<Uint8Array> {
    const limit = { timeoutMs: stallTimeoutMs, signal: this.#cancel.signal };
    for (;;) {
      await withTimeout(this.#clock, limit, (signal) =>
        whenCell(this.#queue, ({ length }) => length > 0, { signal }),
      );
      limit.signal.throwIfAborted();
      const [block, ...rest] = this.#queue.get();
      if (!block?.bytes.length) return;
      this.#queue.set(rest);
      this.#status.set({ kind: "receiving", consumed: block.index + 1 });
      yield await decompress(block.bytes, {
        chunkSize: zstdChunkBytes,
        maxOutputLength: blockBytes,
      });
    }
  }
}
