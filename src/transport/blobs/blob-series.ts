// Transfers a byte stream as a series of temporary blobs, of which at most two are on each disk.

import type { z } from "zod";
import { type BlobRef, type Bytes, blobRefSchema } from "../../lib/blob-ref.ts";
import { type Abortable, abortOnDispose, type NodeId } from "../../lib/index.ts";
import type { ContentService } from "./content-service.ts";

export const seriesBlobSchema = blobRefSchema.extend({
  /** The following blob, which can already be fetched. Absent in the last. */
  next: blobRefSchema.optional(),
});

type SeriesBlob = z.infer<typeof seriesBlobSchema>;

/** The next fetch starts at this progress, so that the link is never idle between two blobs. */
const prefetchAtShare = 0.75;

/** Stores each chunk as a blob, and keeps it until the consumer asks for the one after. */
export async function* storeSeries(
  content: ContentService,
  chunks: Bytes,
  options: Abortable,
): AsyncIterable<SeriesBlob> {
  await using held = new TemporaryBlobs(content);
  let current: BlobRef | undefined;
  for await (const chunk of chunks) {
    const next = await content.put([chunk], options);
    held.add(next);
    if (current !== undefined) {
      yield { ...current, next };
      await held.dropOldest();
    }
    current = next;
  }
  if (current !== undefined) yield current;
}

/** Fetches a series from a node, and yields its bytes. */
export async function* fetchSeries(
  content: ContentService,
  blobs: AsyncIterable<SeriesBlob> | Iterable<SeriesBlob>,
  options: Abortable & { readonly from: NodeId },
): AsyncIterable<Uint8Array> {
  await using cleanup = new AsyncDisposableStack();
  const held = cleanup.use(new TemporaryBlobs(content));
  let prefetch: Promise<void> | undefined;
  cleanup.defer(() => prefetch);
  const signal = AbortSignal.any([options.signal, abortOnDispose(cleanup)]);
  const source = { from: [options.from], signal };
  for await (const { next, ...blob } of blobs) {
    if (prefetch === undefined) held.add(blob);
    prefetch = undefined;
    const onProgress = (bytes: number) => {
      if (next === undefined || prefetch !== undefined || bytes < blob.size * prefetchAtShare)
        return;
      held.add(next);
      // After a failure, the blob is fetched again in its turn.
      prefetch = content.fetch(next, source).catch(() => undefined);
    };
    await content.fetch(blob, { ...source, onProgress });
    yield* content.read(blob.digest);
    await held.dropOldest();
  }
}

/** A queue of blobs that are protected while in it, and removed when they leave. */
class TemporaryBlobs implements AsyncDisposable {
  readonly #content: ContentService;
  readonly #queue: { readonly digest: string; readonly hold: Disposable }[] = [];

  constructor(content: ContentService) {
    this.#content = content;
  }

  add({ digest }: BlobRef): void {
    this.#queue.push({ digest, hold: this.#content.hold([digest]) });
  }

  async dropOldest(): Promise<void> {
    const oldest = this.#queue.shift();
    if (oldest === undefined) return;
    oldest.hold[Symbol.dispose]();
    await this.#content.drop(oldest.digest);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#queue].map(() => this.dropOldest()));
  }
}
