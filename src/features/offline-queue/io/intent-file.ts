import { existsSync, readFileSync, renameSync } from "node:fs";
import { dirname } from "node:path";
import { crc32 } from "node:zlib";
import { writeFileAtomicSync } from "../../../lib/io/atomic-file.ts";
import {
  decodeIntents,
  IntentError,
  IntentQueue,
  noIntents,
  type StoredIntents,
} from "../index.ts";

const checksumBytes = 4;

/**
 * The queue of this node, kept in one file that is replaced as a whole: a crash leaves the old
 * one or the new one. Each change is on the disk when the call returns; a write that fails is
 * told to `onFatal` and thrown, as nobody knows then what the disk holds. Only where there was
 * no room for the new file the old one is known to be there still: that is thrown and no more.
 */
export function openIntentQueue(options: {
  readonly file: string;
  readonly onFatal: (error: unknown) => void;
  /** Told where a file that cannot be read was put aside. */
  readonly onDamaged: (movedTo: string) => void;
}): IntentQueue {
  const { file, onFatal, onDamaged } = options;
  return new IntentQueue(load(file, onDamaged), (bytes) => {
    try {
      replaceFile(file, bytes);
    } catch (error) {
      if (!(error instanceof IntentError)) onFatal(error);
      throw error;
    }
  });
}

function load(file: string, onDamaged: (movedTo: string) => void): StoredIntents {
  if (!existsSync(file)) return noIntents;
  const stored = read(readFileSync(file));
  if (stored !== undefined) return stored;
  // Containers matter more than what nobody can read: the daemon starts, and the file is kept.
  const movedTo = `${file}.damaged`;
  renameSync(file, movedTo);
  onDamaged(movedTo);
  return noIntents;
}

function read(content: Buffer): StoredIntents | undefined {
  if (content.byteLength < checksumBytes) return undefined;
  const bytes = content.subarray(checksumBytes);
  return crc32(bytes) === content.readUInt32LE(0) ? decodeIntents(bytes) : undefined;
}

function replaceFile(file: string, bytes: Uint8Array): void {
  const content = Buffer.alloc(checksumBytes + bytes.byteLength);
  content.writeUInt32LE(crc32(bytes), 0);
  content.set(bytes, checksumBytes);
  try {
    writeFileAtomicSync(file, content);
  } catch (error) {
    if (!isOutOfSpace(error)) throw error;
    const text = `There is no room in ${dirname(file)} on this node. Free some space there.`;
    throw new IntentError("disk_full", text, { cause: error });
  }
}

/** Not for a failed sync or rename, after which the content on disk is unknown. */
function isOutOfSpace(error: unknown): boolean {
  const { code, syscall } = error as NodeJS.ErrnoException;
  return (code === "ENOSPC" || code === "EDQUOT") && (syscall === "open" || syscall === "write");
}
