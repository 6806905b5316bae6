import { existsSync, readFileSync, renameSync } from "node:fs";
import { dirname } from "node:path";
import { crc32 } from "node:zlib";
import { writeFileAtomicSync } from "../../../lib/io/atomic-file.ts";
import {
  ChangeQueue,
  ChangeQueueError,
  decodeQueue,
  emptyQueue,
  type StoredQueue,
} from "../index.ts";

const checksumBytes = 4;

/**
 * Opens this node's offline queue, stored in one file that is replaced atomically and durably. A
 * failed write leaves the disk in an unknown state, so it is passed to `onFatal` and thrown. A full
 * disk leaves the old file intact, so that error is only thrown.
 */
export function openChangeQueue(options: {
  readonly file: string;
  readonly onFatal: (error: unknown) => void;
  /** Called with the new path of a corrupt file. */
  readonly onDamaged: (movedTo: string) => void;
}): ChangeQueue {
  const { file, onFatal, onDamaged } = options;
  return new ChangeQueue(load(file, onDamaged), (bytes) => {
    try {
      replaceFile(file, bytes);
    } catch (error) {
      if (!(error instanceof ChangeQueueError)) onFatal(error);
      throw error;
    }
  });
}

function load(file: string, onDamaged: (movedTo: string) => void): StoredQueue {
  if (!existsSync(file)) return emptyQueue;
  const stored = read(readFileSync(file));
  if (stored !== undefined) return stored;
  // Running containers matter more than an unreadable queue: keep the file and let the daemon
  // start.
  const movedTo = `${file}.damaged`;
  renameSync(file, movedTo);
  onDamaged(movedTo);
  return emptyQueue;
}

function read(content: Buffer): StoredQueue | undefined {
  if (content.byteLength < checksumBytes) return undefined;
  const bytes = content.subarray(checksumBytes);
  return crc32(bytes) === content.readUInt32LE(0) ? decodeQueue(bytes) : undefined;
}

function replaceFile(file: string, bytes: Uint8Array): void {
  const content = Buffer.alloc(checksumBytes + bytes.byteLength);
  content.writeUInt32LE(crc32(bytes), 0);
  content.set(bytes, checksumBytes);
  try {
    writeFileAtomicSync(file, content);
  } catch (error) {
    if (!isOutOfSpace(error)) throw error;
    const text = `No space left in ${dirname(file)} on this node. Free some space there.`;
    throw new ChangeQueueError("disk_full", text, { cause: error });
  }
}

/** False for a failed sync or rename, after which the content on disk is unknown. */
function isOutOfSpace(error: unknown): boolean {
  const { code, syscall } = error as NodeJS.ErrnoException;
  return (code === "ENOSPC" || code === "EDQUOT") && (syscall === "open" || syscall === "write");
}
