/** Regroups a byte stream into buffers of at least `size` bytes. The last may be smaller. */
export async function* batchChunks(
  bytes: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  size: number,
): AsyncGenerator<Buffer> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of bytes) {
    chunks.push(chunk);
    length += chunk.length;
    if (length < size) continue;
    yield joinChunks(chunks.splice(0));
    length = 0;
  }
  if (length > 0) yield joinChunks(chunks);
}

/** Like `Buffer.concat`, but a single chunk is not copied. */
export function joinChunks(chunks: readonly Uint8Array[]): Buffer {
  const [first] = chunks;
  if (first === undefined || chunks.length > 1) return Buffer.concat(chunks);
  return Buffer.from(first.buffer, first.byteOffset, first.byteLength);
}

/** Requests the next item while the consumer processes the current one. */
export async function* readAhead<Item>(items: AsyncGenerator<Item>): AsyncGenerator<Item> {
  try {
    for (let current = await items.next(); !current.done;) {
      const next = items.next();
      next.catch(() => undefined); // The error is thrown when `next` is awaited.
      yield current.value;
      current = await next;
    }
  } finally {
    await items.return(undefined);
  }
}
