import { constants, openSync, statSync } from "node:fs";
import { Socket } from "node:net";
import { addAbortSignal, type Readable } from "node:stream";

/** Opens a command-line argument as a stream if it names a pipe: `-`, `<(…)` or a FIFO. */
export function openPipe(path: string, name: string): Readable | undefined {
  if (name === "-" || path === "/dev/stdin") return process.stdin;
  if (!statSync(path, { throwIfNoEntry: false })?.isFIFO()) return undefined;
  // Opening a FIFO can block, and a blocked call cannot be cancelled.
  const fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  return new Socket({ fd, readable: true, writable: false });
}

/** Reads to the end, or until `maxBytes` is exceeded. Rejects when the signal aborts. */
export async function readPipe(
  stream: Readable,
  { signal, maxBytes }: { readonly signal: AbortSignal; readonly maxBytes: number },
): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of addAbortSignal(signal, stream)) {
    chunks.push(chunk);
    length += chunk.length;
    if (length > maxBytes) break;
  }
  return Buffer.concat(chunks);
}
