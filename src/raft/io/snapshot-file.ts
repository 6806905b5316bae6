// Reads and atomically writes checksummed Raft snapshot files.

import { join } from "node:path";
import { crc32 } from "node:zlib";
import { decodeConfiguration, encodeConfiguration } from "../configuration.ts";
import type { EntryId } from "../log-storage.ts";
import type { Snapshot } from "../raft-log.ts";
import { type Disk, readFully, writeFully } from "./disk.ts";
import { corruptLogError } from "./storage-error.ts";

/*
 * magic u32 | configuration bytes u32 | index u48 | term u48 | data bytes u48 | 0 u48
 * | configuration | data | CRC32 u32 of all preceding bytes
 */
const magic = 0x31534b53;
const headerBytes = 32;
const trailerBytes = 4;
/** Size of one read. */
const chunkBytes = 2 ** 22;
const snapshotPattern = /^(\d{16})-(\d{1,15})\.snapshot$/;

/** A snapshot file, identified by its name and not yet verified. */
export type SnapshotFile = EntryId & { readonly path: string };

function snapshotPath(directory: string, { index, term }: EntryId): string {
  return join(directory, `${String(index).padStart(16, "0")}-${term}.snapshot`);
}

/** Lists the snapshot files, newest first. */
export async function listSnapshotFiles(
  disk: Disk,
  directory: string,
): Promise<readonly SnapshotFile[]> {
  const files: SnapshotFile[] = [];
  for (const name of await disk.list(directory)) {
    const match = snapshotPattern.exec(name);
    if (match === null) continue;
    files.push({ index: Number(match[1]), term: Number(match[2]), path: join(directory, name) });
  }
  return files.toSorted((left, right) => right.index - left.index || right.term - left.term);
}

/** Resolves once the complete snapshot is durable under its final name. */
export async function writeSnapshotFile(
  disk: Disk,
  directory: string,
  { meta, data }: Snapshot,
): Promise<SnapshotFile> {
  const configuration = encodeConfiguration(meta.configuration);
  const header = Buffer.alloc(headerBytes);
  header.writeUInt32LE(magic, 0);
  header.writeUInt32LE(configuration.byteLength, 4);
  header.writeUIntLE(meta.index, 8, 6);
  header.writeUIntLE(meta.term, 14, 6);
  header.writeUIntLE(data.byteLength, 20, 6);
  const trailer = Buffer.alloc(trailerBytes);
  trailer.writeUInt32LE(crc32(data, crc32(configuration, crc32(header))));

  const path = snapshotPath(directory, meta);
  const temporary = `${path}.tmp`;
  const descriptor = disk.open(temporary, "new");
  try {
    let offset = 0;
    for (const part of [header, configuration, data, trailer]) {
      await writeFully(disk, descriptor, { data: part, offset });
      offset += part.byteLength;
    }
    await disk.sync(descriptor);
  } finally {
    disk.close(descriptor);
  }
  await disk.rename(temporary, path);
  await disk.syncDirectory(directory);
  return { index: meta.index, term: meta.term, path };
}

/** Reads a snapshot and verifies its checksum. @throws StorageError `corrupt_log`. */
export async function readSnapshotFile(
  disk: Disk,
  { path, index, term }: SnapshotFile,
): Promise<Snapshot> {
  const file = Buffer.allocUnsafeSlow(await disk.sizeOf(path));
  const end = file.byteLength - trailerBytes;
  const descriptor = disk.open(path, "read");
  let checksum = 0;
  try {
    // Checksum each chunk while it is in the CPU cache.
    for (let offset = 0; offset < file.byteLength; offset += chunkBytes) {
      const target = file.subarray(offset, offset + chunkBytes);
      const chunk = await readFully(disk, descriptor, { target, offset });
      checksum = crc32(chunk.subarray(0, Math.max(0, end - offset)), checksum);
    }
  } finally {
    disk.close(descriptor);
  }
  const isIntact =
    end >= headerBytes &&
    file.readUInt32LE(0) === magic &&
    file.readUInt32LE(end) === checksum &&
    file.readUIntLE(8, 6) === index &&
    file.readUIntLE(14, 6) === term;
  if (!isIntact)
    throw corruptLogError({ path, offset: 0 }, "the snapshot does not match its checksum");
  const dataStart = headerBytes + file.readUInt32LE(4);
  if (dataStart + file.readUIntLE(20, 6) !== end) {
    throw corruptLogError({ path, offset: 0 }, "the snapshot's size does not match its header");
  }
  const configuration = decodeConfiguration(file.subarray(headerBytes, dataStart));
  return { meta: { index, term, configuration }, data: file.subarray(dataStart, end) };
}
