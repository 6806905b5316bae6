// Splits the engine's event and progress streams into lines.

const maxLineBytes = 1024 * 1024;

/**
 * Yields a stream's lines, and ends or fails with it. `node:readline` would hang when the stream is
 * destroyed.
 */
export async function* readLines(chunks: AsyncIterable<Buffer>): AsyncGenerator<string> {
  let pending: Buffer = Buffer.alloc(0);
  for await (const chunk of chunks) {
    pending = pending.length === 0 ? chunk : Buffer.concat([pending, chunk]);
    for (let end = pending.indexOf(10); end >= 0; end = pending.indexOf(10)) {
      const line = pending.toString("utf8", 0, end).trim();
      pending = pending.subarray(end + 1);
      if (line !== "") yield line;
    }
    if (pending.length > maxLineBytes)
      throw new Error(
        "The engine sent a line longer than 1 MiB. Check the engine's log, then try again.",
      );
  }
  const rest = pending.toString("utf8").trim();
  if (rest !== "") yield rest;
}
