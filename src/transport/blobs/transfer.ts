import { z } from "zod";
import type { Abortable } from "../../lib/async.ts";
import type { Clock, NodeId } from "../../lib/index.ts";
import { type BlobRef, type Bytes, digestSchema } from "../../lib/piece.ts";
import { formatSeconds } from "../../lib/units.ts";
import { NetworkError, openDuplex, type PeerStream, type RpcHost, serveDuplex } from "../index.ts";
import { decodeMessage, encodeMessage } from "../rpc.ts";
import { askToCheck } from "./damage.ts";
import { ContentError } from "./errors.ts";
import { Pace, type Portion } from "./pace.ts";

/**
 * Transfers one blob per stream: a request, a response that says whether the blob exists, and then
 * data frames, each of which is acknowledged.
 */
export const transferProtocol = {
  id: "/skein/content/1",
  request: z.object({ digest: digestSchema, offset: z.int().nonnegative() }),
  response: z.object({ isThere: z.boolean() }),
};
const receipt = new Uint8Array(1);

/** Needed because a broken connection can stay half-open for minutes. */
const silenceMs = 15_000;

type Line = RpcHost & Abortable;

/** Serves blobs to other nodes. `open` returns undefined for a blob that is not stored here. */
export function servePieces(
  open: (digest: string, offset: number) => AsyncIterable<Uint8Array> | undefined,
  line: Line,
): void {
  const paces = new Map<NodeId, { readonly pace: Pace; streams: number }>();
  serveDuplex(line, transferProtocol, async (stream, to) => {
    using ending = new DisposableStack();
    const watch = ending.use(new SilenceWatch(line));
    watch.guard(stream);
    const frames = stream.frames()[Symbol.asyncIterator]();
    const { digest, offset } = decodeMessage(transferProtocol.request, (await frames.next()).value);
    const chunks = open(digest, offset);
    await stream.send(encodeMessage({ isThere: chunks !== undefined }), watch);

    const shared = paces.getOrInsertComputed(to, () => ({
      pace: new Pace(line.clock),
      streams: 0,
    }));
    shared.streams += 1;
    ending.defer(() => {
      shared.streams -= 1;
      if (shared.streams === 0) paces.delete(to);
    });
    await sendPaced(chunks ?? [], { stream, receipts: frames, pace: shared.pace, watch });
    watch.finish();
  });
}

async function sendPaced(
  chunks: Bytes,
  over: {
    readonly stream: PeerStream;
    readonly receipts: AsyncIterator<Uint8Array>;
    readonly pace: Pace;
    readonly watch: SilenceWatch;
  },
): Promise<void> {
  const { stream, receipts, pace, watch } = over;
  const underWay: Portion[] = [];
  const hear = async () => {
    while (!(await receipts.next()).done) {
      watch.moved();
      underWay.shift()?.settle("arrived");
    }
  };
  // A broken stream also cancels the wait for window space.
  const heard = hear().catch(() => watch[Symbol.dispose]());
  try {
    for await (let rest of chunks) {
      while (rest.byteLength > 0) {
        const portion = await pace.take(rest.byteLength, watch);
        underWay.push(portion);
        await stream.send(rest.subarray(0, portion.bytes), watch);
        rest = rest.subarray(portion.bytes);
      }
    }
    await stream.close(watch);
    await heard;
  } finally {
    for (const { settle } of underWay.splice(0)) settle("lost");
  }
}

/**
 * Downloads a blob from one node, starting at `offset`.
 * @throws ContentError `not_found`, NetworkError
 */
export async function* restFrom(
  node: NodeId,
  { digest, size, offset }: BlobRef & { readonly offset: number },
  line: Line,
): AsyncIterable<Uint8Array> {
  using watch = new SilenceWatch(line);
  const stream = await openDuplex(line, transferProtocol, node, watch);
  watch.guard(stream);
  await stream.send(encodeMessage({ digest, offset }), watch);
  let isThere: boolean | undefined;
  let left = size - offset;
  for await (const frame of stream.frames()) {
    watch.moved();
    if (isThere === undefined) ({ isThere } = decodeMessage(transferProtocol.response, frame));
    else {
      left -= frame.byteLength;
      await stream.send(receipt, watch);
      yield frame;
    }
  }
  await stream.close(watch);
  watch.finish();
  if (isThere === false) throw new ContentError("not_found", "The node does not have the blob.");
  if (left <= 0) return;
  await askToCheck(node, digest, line); // Its copy may be truncated.
  throw new NetworkError("unreachable", `The transfer ended ${left} bytes early.`);
}

/** Aborts a stream that is idle for too long or abandoned before its end. */
class SilenceWatch implements Disposable {
  readonly signal: AbortSignal;
  readonly #over = new AbortController();
  #stream: PeerStream | undefined;
  #hasMoved = true;

  constructor({ clock, signal }: Line) {
    this.signal = AbortSignal.any([signal, this.#over.signal]);
    this.#watch(clock).catch((reason: Error) => {
      this.#over.abort(reason);
      this.#stream?.abort(reason);
    });
  }

  guard(stream: PeerStream): void {
    this.#stream = stream;
    if (this.signal.aborted) stream.abort(this.signal.reason);
  }

  moved(): void {
    this.#hasMoved = true;
  }

  finish(): void {
    this.#stream = undefined;
  }

  [Symbol.dispose](): void {
    this.#over.abort(new NetworkError("unreachable", "The transfer was cancelled."));
  }

  async #watch(clock: Clock): Promise<never> {
    while (this.#hasMoved) {
      this.#hasMoved = false;
      await clock.sleep(silenceMs, { signal: this.signal });
    }
    throw new NetworkError(
      "timed_out",
      `The transfer made no progress for ${formatSeconds(silenceMs)}.`,
    );
  }
}
