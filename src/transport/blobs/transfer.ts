import { z } from "zod";
import type { Abortable } from "../../lib/async.ts";
import { type BlobRef, type Bytes, digestSchema } from "../../lib/blob-ref.ts";
import type { Clock, NodeId } from "../../lib/index.ts";
import { formatSeconds } from "../../lib/units.ts";
import { NetworkError, openDuplex, type PeerStream, type RpcHost, serveDuplex } from "../index.ts";
import { decodeMessage, encodeMessage } from "../rpc.ts";
import { CongestionWindow, type WindowReservation } from "./congestion-window.ts";
import { ContentError } from "./errors.ts";
import { requestBlobVerification } from "./verify-protocol.ts";

/**
 * Transfers one blob per stream: a request, a response that says whether the blob exists, and then
 * data frames, each of which is acknowledged.
 */
export const blobTransferProtocol = {
  id: "/skein/content/1",
  isBulk: true,
  request: z.object({ digest: digestSchema, offset: z.int().nonnegative() }),
  response: z.object({ isThere: z.boolean() }),
};
const ack = new Uint8Array(1);
/** Small enough that a slow link delivers one within the idle timeout. */
const unpacedFrameBytes = 64 * 2 ** 10;

type SendWindow = Pick<CongestionWindow, "reserve">;

/** On a dedicated connection, TCP's congestion control is all that is needed. */
const unlimitedWindow: SendWindow = {
  reserve: async (bytes) => ({
    bytes: Math.min(bytes, unpacedFrameBytes),
    settle: () => undefined,
  }),
};

/** Needed because a broken connection can stay half-open for minutes. */
const idleTimeoutMs = 15_000;

type TransferContext = RpcHost & Abortable;

/** Serves blobs to other nodes. `open` returns undefined for a blob that is not stored here. */
export function serveBlobs(
  open: (digest: string, offset: number) => AsyncIterable<Uint8Array> | undefined,
  context: TransferContext,
): void {
  const windows = new Map<NodeId, { readonly window: CongestionWindow; streams: number }>();
  serveDuplex(context, blobTransferProtocol, async (stream, to) => {
    using cleanup = new DisposableStack();
    const watchdog = cleanup.use(new IdleWatchdog(context));
    watchdog.guard(stream);
    const frames = stream.frames()[Symbol.asyncIterator]();
    const { digest, offset } = decodeMessage(
      blobTransferProtocol.request,
      (await frames.next()).value,
    );
    const chunks = open(digest, offset);
    await stream.send(encodeMessage({ isThere: chunks !== undefined }), watchdog);

    const shared = windows.getOrInsertComputed(to, () => ({
      window: new CongestionWindow(context.clock),
      streams: 0,
    }));
    shared.streams += 1;
    cleanup.defer(() => {
      shared.streams -= 1;
      if (shared.streams === 0) windows.delete(to);
    });
    const window = stream.isDedicated ? unlimitedWindow : shared.window;
    await sendChunks(chunks ?? [], { stream, acks: frames, window, watchdog });
    watchdog.finish();
  });
}

async function sendChunks(
  chunks: Bytes,
  options: {
    readonly stream: PeerStream;
    readonly acks: AsyncIterator<Uint8Array>;
    readonly window: SendWindow;
    readonly watchdog: IdleWatchdog;
  },
): Promise<void> {
  const { stream, acks, window, watchdog } = options;
  const inFlight: WindowReservation[] = [];
  const readAcks = async () => {
    while (!(await acks.next()).done) {
      watchdog.recordProgress();
      inFlight.shift()?.settle("arrived");
    }
  };
  // A broken stream also cancels the wait for window space.
  const acksDone = readAcks().catch(() => watchdog[Symbol.dispose]());
  try {
    for await (let rest of chunks) {
      while (rest.byteLength > 0) {
        const reservation = await window.reserve(rest.byteLength, watchdog);
        inFlight.push(reservation);
        await stream.send(rest.subarray(0, reservation.bytes), watchdog);
        rest = rest.subarray(reservation.bytes);
      }
    }
    await stream.close(watchdog);
    await acksDone;
  } finally {
    for (const { settle } of inFlight.splice(0)) settle("lost");
  }
}

/**
 * Downloads a blob from one node, starting at `offset`.
 * @throws ContentError `not_found`, NetworkError
 */
export async function* downloadBlob(
  node: NodeId,
  { digest, size, offset }: BlobRef & { readonly offset: number },
  context: TransferContext,
): AsyncIterable<Uint8Array> {
  using watchdog = new IdleWatchdog(context);
  const stream = await openDuplex(context, blobTransferProtocol, node, watchdog);
  watchdog.guard(stream);
  await stream.send(encodeMessage({ digest, offset }), watchdog);
  let isThere: boolean | undefined;
  let remaining = size - offset;
  for await (const frame of stream.frames()) {
    watchdog.recordProgress();
    if (isThere === undefined) ({ isThere } = decodeMessage(blobTransferProtocol.response, frame));
    else {
      remaining -= frame.byteLength;
      await stream.send(ack, watchdog);
      yield frame;
    }
  }
  await stream.close(watchdog);
  watchdog.finish();
  if (isThere === false) throw new ContentError("not_found", "The node does not have the blob.");
  if (remaining <= 0) return;
  await requestBlobVerification(node, digest, context); // Its copy may be truncated.
  throw new NetworkError(
    "unreachable",
    `The transfer ended ${remaining} bytes early. If this persists, run: skein doctor`,
  );
}

/** Aborts a stream that is idle for too long or abandoned before its end. */
class IdleWatchdog implements Disposable {
  readonly signal: AbortSignal;
  readonly #abort = new AbortController();
  #stream: PeerStream | undefined;
  #hasProgress = true;

  constructor({ clock, signal }: TransferContext) {
    this.signal = AbortSignal.any([signal, this.#abort.signal]);
    this.#watch(clock).catch((reason: Error) => {
      this.#abort.abort(reason);
      this.#stream?.abort(reason);
    });
  }

  guard(stream: PeerStream): void {
    this.#stream = stream;
    if (this.signal.aborted) stream.abort(this.signal.reason);
  }

  recordProgress(): void {
    this.#hasProgress = true;
  }

  finish(): void {
    this.#stream = undefined;
  }

  [Symbol.dispose](): void {
    this.#abort.abort(new NetworkError("unreachable", "The transfer was cancelled."));
  }

  async #watch(clock: Clock): Promise<never> {
    while (this.#hasProgress) {
      this.#hasProgress = false;
      await clock.sleep(idleTimeoutMs, { signal: this.signal });
    }
    throw new NetworkError(
      "timed_out",
      `The transfer made no progress for ${formatSeconds(idleTimeoutMs)}. If this persists, run: skein doctor`,
    );
  }
}
