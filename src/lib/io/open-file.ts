// The one way to open a file. Node ends the process when it collects an open `FileHandle`, and even
// `await using` leaks one in a generator that is abandoned.

import { type FileHandle, open } from "node:fs/promises";
import type { Logger } from "../logger.ts";

/**
 * These return a promise, and `close` waits for those that are pending. The methods that make a
 * stream are left out, because a stream would keep only the handle, and so lose it while in use.
 */
const operations = [
  "appendFile",
  "chmod",
  "chown",
  "datasync",
  "read",
  "readFile",
  "stat",
  "sync",
  "truncate",
  "write",
  "writeFile",
] as const;

type Operations = Pick<FileHandle, (typeof operations)[number]>;

export type OpenFile = Operations & Pick<FileHandle, "fd" | "close"> & AsyncDisposable;

const leakMessage = "closed a leaked file; this is a bug in Skein, please report it";
let leakLogger: Logger | undefined;

/** Keeps each handle alive until its `OpenFile` is closed or collected. */
const leaks = new FinalizationRegistry<{ readonly handle: FileHandle; readonly path: string }>(
  ({ handle, path }) => {
    const report = () => {
      if (leakLogger === undefined) process.emitWarning(`${leakMessage}: ${path}`);
      else leakLogger.warn({ path }, leakMessage);
    };
    handle.close().then(report, report);
  },
);

/** Sends this thread's reports of leaked files to a log. By default they go to stderr. */
export function logLeakedFiles(logger: Logger): void {
  leakLogger = logger;
}

/** Like `open` of Node. A file that is collected before it was closed is closed and reported. */
export async function openFile(
  path: string | Buffer,
  flags: string | number = "r",
  mode?: number,
): Promise<OpenFile> {
  const handle = await open(path, flags, mode);
  const close = () => {
    leaks.unregister(file);
    return handle.close();
  };
  const bound = operations.map((name) => [name, handle[name].bind(handle)]);
  const file: OpenFile = {
    ...(Object.fromEntries(bound) as Operations),
    get fd() {
      return handle.fd;
    },
    close,
    [Symbol.asyncDispose]: close,
  };
  leaks.register(file, { handle, path: String(path) }, file);
  return file;
}

/** Streams a file from its current position. Each chunk overwrites the one before it. */
export async function* readChunks(file: OpenFile, buffer: Buffer, maxBytes = Infinity) {
  for (let left = maxBytes; left > 0;) {
    const { bytesRead } = await file.read(buffer, 0, Math.min(left, buffer.length));
    if (bytesRead === 0) return;
    yield buffer.subarray(0, bytesRead);
    left -= bytesRead;
  }
}

/** Reads the end of a file, and tells whether anything precedes it. */
export async function readTail(path: string, maxBytes: number) {
  await using file = await openFile(path);
  const position = Math.max(0, (await file.stat()).size - maxBytes);
  const { buffer, bytesRead } = await file.read(Buffer.alloc(maxBytes), { position });
  return { bytes: buffer.subarray(0, bytesRead), isPartial: position > 0 };
}
