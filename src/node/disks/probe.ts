// Measures a file system, and tries a small write. Both calls hang for as long as its disk does.

import { constants, rm, statfs } from "node:fs/promises";
import { join } from "node:path";
import { codeOf } from "../../lib/index.ts";
import { openFile } from "../../lib/io/open-file.ts";
import { computeDiskSpace } from "../report/host-usage.ts";
import type { FileSystem, FileSystemStatus, WriteFault } from "./file-system.ts";

/** O_TMPFILE of open(2). The file has no name, so no application sees it and no crash leaves it. */
const unnamedFileFlags = 0o20_000_000 | constants.O_DIRECTORY | constants.O_WRONLY;
const probeName = ".skein-write-test";
/** A whole block, since a smaller file may be stored in its inode. */
const probeBytes = Buffer.alloc(4_096, 1);

/** Other errors say nothing about the disk, such as a lack of permission or of descriptors. */
const faultsByCode: Readonly<Record<string, WriteFault>> = {
  ENOSPC: "no_space",
  EDQUOT: "no_space",
  EROFS: "read_only",
  EIO: "io_error",
};

export async function probeFileSystem(fileSystem: FileSystem): Promise<FileSystemStatus> {
  const [fault, stats] = [
    await tryWrite(fileSystem).then(() => undefined, toFault),
    await statfs(fileSystem.directory).catch(() => undefined),
  ];
  if (stats === undefined) return { fault };
  const { usedBytes, freeBytes, capacityBytes } = computeDiskSpace(stats);
  // btrfs has no fixed number of inodes, and reports none.
  const inodesShare = stats.files > 0 ? 1 - stats.ffree / stats.files : undefined;
  const shares = {
    inodesShare,
    ...(capacityBytes > 0 && { bytesShare: usedBytes / capacityBytes }),
  };
  if (fault !== undefined && fault !== "no_space") return { ...shares, fault };
  if (inodesShare === 1) return { ...shares, fault: "no_inodes" };
  // The daemon may still write to the blocks that are reserved for root, but applications cannot.
  const isFull = capacityBytes > 0 && freeBytes === 0;
  return { ...shares, fault: isFull ? "no_space" : fault };
}

async function tryWrite({ directory, contents }: FileSystem): Promise<void> {
  try {
    await writeBlock(directory, unnamedFileFlags);
  } catch (error) {
    const isUnsupported = codeOf(error) === "ENOTSUP" || codeOf(error) === "EISDIR";
    // A named file must not appear among an application's data.
    const isOwnDirectory = contents.some((content) => content !== "data");
    if (!(isUnsupported && isOwnDirectory)) throw error;
    const path = join(directory, probeName);
    await writeBlock(path, "w").finally(() => rm(path, { force: true }));
  }
}

async function writeBlock(path: string, flags: string | number): Promise<void> {
  await using file = await openFile(path, flags, 0o600);
  await file.write(probeBytes);
  await file.datasync();
}

function toFault(error: unknown): WriteFault | undefined {
  return faultsByCode[codeOf(error) ?? ""];
}
