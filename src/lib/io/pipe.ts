import { constants, openSync, statSync } from "node:fs";
import { Socket } from "node:net";
import { addAbortSignal, type Readable } from "node:stream";

/** What a name on the command line stands for, where that is a pipe: `-`, `<(…)`, a FIFO. */
export function openPipe(path: string, name: string): Readable | undefined {
  if (name === "-" || path === "/dev/stdin") return process.stdin;
  if (!statSync(path, { throwIfNoEntry: false })?.isFIFO()) return undefined;
  // To open it may take as long as to read it, and nothing ends a blocked call.
  const fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  return new Socket({ fd, readable: true, writable: false });
}

/** All of it, or little more than `maxBytes` of what is longer. Rejects when the signal aborts. */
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
