import { StreamStateError } from "@libp2p/interface";
import { yamux } from "@libp2p/yamux";

type Muxers = ReturnType<typeof yamux>;
type Muxer = ReturnType<ReturnType<Muxers>["createStreamMuxer"]>;
type Frame = Parameters<Muxer["send"]>[0];

/**
 * The dialling side keeps a connection alive, within libp2p's inactivity timeout of two minutes.
 * The other side pings only to measure the round trip, from which Yamux sizes its windows.
 */
const keepAliveMs = { outbound: 50_000, inbound: 3_600_000 };

/**
 * Patches Yamux to survive a lost connection and to batch window updates.
 *
 * Yamux sends a new stream's first frame in its own microtask. If the connection is gone by then,
 * it throws an uncaught exception. The patch drops the frame instead, since the streams are
 * notified of the lost connection anyway.
 */
export function patchedYamux(init: Parameters<typeof yamux>[0]): Muxers {
  return () => {
    const factory = yamux(init)();
    factory.createStreamMuxer = (connection) => {
      const keepAliveInterval = keepAliveMs[connection.direction];
      const muxer = yamux({ ...init, keepAliveInterval })().createStreamMuxer(connection);
      const send: Muxer["send"] = muxer.send.bind(muxer);
      const batcher = new WindowUpdateBatcher(() => muxer.streams.map(({ id }) => Number(id)));
      muxer.send = (frame) => {
        const due = batcher.filter(frame);
        if (due === undefined) return true;
        try {
          return send(due);
        } catch (error) {
          if (error instanceof StreamStateError) return true;
          throw error;
        }
      };
      return muxer;
    };
    return factory;
  };
}

/** Far below the smallest window of 256 KiB, so that withheld credit never blocks a sender. */
const withheldMaxBytes = 64 * 2 ** 10;
const headerBytes = 12;
const windowUpdateType = 1;
/** Number of entries at which those of ended streams are pruned. */
const pruneThreshold = 256;

/**
 * Batches window updates. The library sends one per received message, which doubles the traffic of
 * small messages. Frame layout, from the Yamux specification:
 * version u8 | type u8 | flags u16 | stream id u32 | length u32
 */
class WindowUpdateBatcher {
  readonly #liveStreams: () => readonly number[];
  readonly #withheld = new Map<number, number>();
  #pruneAtSize = pruneThreshold;

  constructor(liveStreams: () => readonly number[]) {
    this.#liveStreams = liveStreams;
  }

  /** Returns the frame to send instead, or undefined if it is withheld. */
  filter(frame: Frame): Frame | undefined {
    if (frame.byteLength !== headerBytes) return frame;
    const header = Buffer.from(frame.subarray());
    const isPlainUpdate = header[1] === windowUpdateType && header.readUInt16BE(2) === 0;
    if (!isPlainUpdate) return frame;
    const stream = header.readUInt32BE(4);
    const bytes = header.readUInt32BE(8) + (this.#withheld.get(stream) ?? 0);
    if (bytes < withheldMaxBytes) {
      this.#withheld.set(stream, bytes);
      this.#pruneEnded();
      return undefined;
    }
    this.#withheld.delete(stream);
    header.writeUInt32BE(bytes, 8);
    return header;
  }

  #pruneEnded(): void {
    if (this.#withheld.size < this.#pruneAtSize) return;
    const live = new Set(this.#liveStreams());
    for (const stream of this.#withheld.keys()) {
      if (!live.has(stream)) this.#withheld.delete(stream);
    }
    this.#pruneAtSize = 2 * this.#withheld.size + pruneThreshold;
  }
}
