// Writes and inspects the gzip archives of scheduled volume exports.

import { createWriteStream } from "node:fs";
import { stat } from "node:fs/promises";
import { dirname } from "node:path";
import { pipeline } from "node:stream/promises";
import { createGzip } from "node:zlib";
import { batchChunks } from "../../../lib/chunks.ts";
import type { Abortable } from "../../../lib/index.ts";
import { openFile } from "../../../lib/io/open-file.ts";
import { freeSpaceCheckBytes, requireFreeSpace } from "../../../transport/blobs/io/free-space.ts";
import type { ExportArchive } from "../export-retention.ts";
import { hasEntries } from "./archive-inventory.ts";
import type { VolumeDeps } from "./volume-deps.ts";

/**
 * Tasks may be stopped during an export, and a write to an unreachable file server blocks forever.
 */
const stallTimeoutMs = 600_000;

type Origin = Omit<ExportArchive, "bytes">;

/** RFC 1952: a comment follows the fixed header, ends with NUL, and is ignored by gzip and tar. */
const gzipHeader = { bytes: 10, flagsAt: 3, hasComment: 0x10 };
const maxCommentBytes = 256;
const commentPattern = /^skein\.lineage=(\S+)( empty)?(?: sequence=(\d{1,15}))?$/;

/** Reads the lineage, number and size of an archive, for rotation. */
export async function inspectArchiveFile(path: string): Promise<ExportArchive> {
  await using file = await openFile(path);
  const { buffer } = await file.read(Buffer.alloc(gzipHeader.bytes + maxCommentBytes));
  const [comment = ""] = buffer.toString("latin1", gzipHeader.bytes).split("\0", 1);
  const [, lineage, empty, sequence] = commentPattern.exec(comment) ?? [];
  return {
    lineage,
    sequence: sequence === undefined ? undefined : Number(sequence),
    isEmpty: empty !== undefined,
    bytes: (await file.stat()).size,
  };
}

async function* withOrigin(
  gzip: AsyncIterable<Uint8Array>,
  { lineage, isEmpty, sequence }: Origin,
) {
  const numbered = sequence === undefined ? "" : ` sequence=${sequence}`;
  let isFirst = true;
  for await (const chunk of batchChunks(gzip, 64 * 1024)) {
    if (isFirst) {
      chunk[gzipHeader.flagsAt] = gzipHeader.hasComment;
      yield chunk.subarray(0, gzipHeader.bytes);
      yield Buffer.from(`skein.lineage=${lineage}${isEmpty ? " empty" : ""}${numbered}\0`);
    }
    yield chunk.subarray(isFirst ? gzipHeader.bytes : 0);
    isFirst = false;
  }
}

/**
 * Writes a compressed archive. It runs unattended, so it fails if it stalls or the data disk runs
 * low.
 */
export async function writeArchiveFile(
  path: string,
  {
    read,
    lineage,
    sequence,
  }: Omit<Origin, "isEmpty"> & { readonly read: (options: Abortable) => AsyncIterable<Uint8Array> },
  {
    dataDirectory,
    clock,
    signal: callerSignal,
  }: Pick<VolumeDeps, "dataDirectory" | "clock"> & Abortable,
): Promise<void> {
  const finished = new AbortController();
  const signal = AbortSignal.any([callerSignal, finished.signal]);
  let progressedAtMs = clock.monotonic();

  async function* chunks() {
    const isOnDataDisk = (await stat(dirname(path))).dev === (await stat(dataDirectory)).dev;
    let bytesUntilSpaceCheck = 0;
    for await (const chunk of read({ signal })) {
      if (isOnDataDisk && bytesUntilSpaceCheck <= 0) {
        await requireFreeSpace(dataDirectory);
        bytesUntilSpaceCheck = freeSpaceCheckBytes;
      }
      bytesUntilSpaceCheck -= chunk.byteLength;
      progressedAtMs = clock.monotonic();
      yield chunk;
    }
  }
  async function failOnStall(): Promise<never> {
    while (clock.monotonic() - progressedAtMs < stallTimeoutMs)
      await clock.sleep(stallTimeoutMs / 10, { signal });
    throw new Error(
      `No progress for ${stallTimeoutMs / 60_000} minutes while writing ${path}. Check its disk or file server.`,
    );
  }

  async function write() {
    const origin = { lineage, sequence, isEmpty: !(await hasEntries(read({ signal }))) };
    const file = createWriteStream(path, { flags: "wx", mode: 0o600, flush: true });
    await pipeline(
      chunks,
      createGzip({ level: 1 }),
      (gzip: AsyncIterable<Uint8Array>) => withOrigin(gzip, origin),
      file,
      { signal },
    );
  }

  try {
    await Promise.race([write(), failOnStall()]);
  } finally {
    finished.abort();
  }
}
