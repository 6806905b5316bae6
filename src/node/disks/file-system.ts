// What a node knows about the file systems that it depends on, and the warnings that follow.

import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import { fullDiskThreshold } from "../../model/state/onsets.ts";

/** What a file system may hold, as messages name it. */
const contentLabels = {
  state: "Skein's state",
  containers: "containers",
  images: "images",
  volumes: "volumes",
  pools: "pools",
  /** A host path, or a single volume on a disk of its own. */
  data: "the data of services",
} as const;

export type Content = keyof typeof contentLabels;

/** Any task may need these. The failure of another disk concerns only the services that use it. */
const neededByTasks: readonly Content[] = ["state", "containers", "images", "volumes"];

export type FileSystem = {
  readonly device: string;
  /** The directory in which it is measured and written to. */
  readonly directory: string;
  readonly contents: readonly Content[];
};

const faultClauses = {
  no_space: "is full",
  no_inodes: "has no free inodes",
  read_only: "is read-only",
  io_error: "fails with I/O errors",
  stuck: "does not respond",
} as const;

export type WriteFault = keyof typeof faultClauses;

export type FileSystemStatus = {
  readonly fault?: WriteFault | undefined;
  /** The used fractions. Absent if unknown, or if the file system has no such limit. */
  readonly bytesShare?: number | undefined;
  readonly inodesShare?: number | undefined;
};

export type CheckedFileSystem = FileSystem & FileSystemStatus;

const freeSpace = "Free space there, or enlarge it";
const freeInodes = "Delete files there, whatever their size, or enlarge it";
const checkDisk = "Look for the cause in the kernel's log, and repair or replace the disk";

const faultRemedies: Readonly<Record<WriteFault, string>> = {
  no_space: freeSpace,
  no_inodes: freeInodes,
  read_only: checkDisk,
  io_error: checkDisk,
  stuck: checkDisk,
};

export function blocksNewTasks({ fault, contents }: CheckedFileSystem): boolean {
  return fault !== undefined && contents.some((content) => neededByTasks.includes(content));
}

/** Returns the gravest problem of a file system, if it has one. */
export function toWarning(checked: CheckedFileSystem): NodeWarning | undefined {
  const { device, directory, contents, fault, bytesShare = 0, inodesShare = 0 } = checked;
  const warn = (reason: NodeWarning["reason"], clause: string, remedy: string, effect = "") => {
    const held = new Intl.ListFormat("en-GB").format(contents.map((each) => contentLabels[each]));
    const summary = (node = "this node") =>
      `the file system of ${directory} (${device}) on ${node} ${clause}. It holds ${held}${effect}`;
    return nodeWarning(reason, summary, { remedy, device });
  };
  if (fault !== undefined) {
    const effect = blocksNewTasks(checked) ? ", so the node gets no new tasks" : "";
    return warn("disk_unwritable", faultClauses[fault], faultRemedies[fault], effect);
  }
  if (inodesShare >= fullDiskThreshold)
    return warn("disk_full", `uses ${toPercent(inodesShare)}% of its inodes`, freeInodes);
  // The bytes of the data directory are in the node's usage, which has its own alert.
  if (bytesShare >= fullDiskThreshold && !contents.includes("state"))
    return warn("disk_full", `is ${toPercent(bytesShare)}% full`, freeSpace);
  return undefined;
}

function toPercent(share: number): number {
  return Math.floor(share * 100);
}
