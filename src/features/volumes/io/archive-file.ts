import { createWriteStream } from "node:fs";
import { stat } from "node:fs/promises";
import { dirname } from "node:path";
import { pipeline } from "node:stream/promises";
import { createGzip } from "node:zlib";
import type { Abortable } from "../../../lib/index.ts";
import { lookForRoomEveryBytes, requireRoom } from "../../../transport/blobs/io/disk-room.ts";
import type { VolumeParts } from "./volume-parts.ts";

/** Tasks may stand still for an export, and a file server that is away holds a write for ever. */
const stallMs = 600_000;

/** Packs an archive into a new file, with nobody there to see it hang or fill the disk. */
export async function writeArchiveFile(
  path: string,
  read: (wanted: Abortable) => AsyncIterable<Uint8Array>,
  { dataDirectory, clock, signal: asked }: Pick<VolumeParts, "dataDirectory" | "clock"> & Abortable,
): Promise<void> {
  const over = new AbortController();
  const signal = AbortSignal.any([asked, over.signal]);
  let movedAtMs = clock.monotonic();

  async function* chunks() {
    const isBesideLog = (await stat(dirname(path))).dev === (await stat(dataDirectory)).dev;
    let roomBytes = 0;
    for await (const chunk of read({ signal })) {
      if (isBesideLog && roomBytes <= 0) {
        await requireRoom(dataDirectory);
        roomBytes = lookForRoomEveryBytes;
      }
      roomBytes -= chunk.byteLength;
      movedAtMs = clock.monotonic();
      yield chunk;
    }
  }
  async function stalled(): Promise<never> {
    while (clock.monotonic() - movedAtMs < stallMs) await clock.sleep(stallMs / 10, { signal });
    throw new Error(`Nothing moved for ${stallMs / 60_000} minutes on the way to ${path}.`);
  }

  const file = createWriteStream(path, { flags: "wx", mode: 0o600, flush: true });
  try {
    await Promise.race([pipeline(chunks, createGzip({ level: 1 }), file, { signal }), stalled()]);
  } finally {
    over.abort();
  }
}
