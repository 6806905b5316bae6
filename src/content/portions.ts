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
