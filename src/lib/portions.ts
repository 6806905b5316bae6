/** Bytes of any length in portions that fit into memory: of `size` or a little more, but the last. */
export async function* portions(
  bytes: AsyncIterable<Uint8Array>,
  size: number,
): AsyncGenerator<Buffer> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of bytes) {
    chunks.push(chunk);
    length += chunk.length;
    if (length < size) continue;
    yield Buffer.concat(chunks.splice(0));
    length = 0;
  }
  if (length > 0) yield Buffer.concat(chunks);
}

/** Has the next one made while this one is used. */
export async function* oneAhead<Item>(items: AsyncGenerator<Item>): AsyncGenerator<Item> {
  try {
    for (let current = await items.next(); !current.done; ) {
      const next = items.next();
      next.catch(() => undefined); // It is thrown in its turn.
      yield current.value;
      current = await next;
    }
  } finally {
    await items.return(undefined);
  }
}
