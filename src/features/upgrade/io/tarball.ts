// Reads the files of an npm package tarball.

import { pipeline, Readable } from "node:stream";
import { createGunzip } from "node:zlib";
import { extract } from "tar-stream";
import type { Bytes } from "../../../lib/blob-ref.ts";

/** Several times the size of Node.js. */
const unpackedMaxBytes = 2 ** 30;

type PackedFile = {
  readonly path: string;
  readonly size: number;
  readonly bytes: AsyncIterable<Uint8Array>;
};

/** Yields the files with their paths inside the package. Like npm, it skips links. */
export async function* readTarballFiles(tarball: Bytes): AsyncIterable<PackedFile> {
  const entries = extract();
  // An error destroys `entries`, and so reaches the loop.
  pipeline(Readable.from(tarball), createGunzip(), entries, () => undefined);
  let size = 0;
  for await (const entry of entries) {
    const [, ...parts] = entry.header.name.replace(/^\.\//, "").split("/");
    size += entry.header.size ?? 0;
    if (size > unpackedMaxBytes) throw new Error("it unpacks to more than 1 GiB");
    if (parts.includes("..")) throw new Error(`${entry.header.name} escapes the package directory`);
    if (entry.header.type === "file")
      yield {
        path: parts.join("/"),
        size: entry.header.size ?? 0,
        bytes: entry as PackedFile["bytes"],
      };
    entry.resume();
  }
}
