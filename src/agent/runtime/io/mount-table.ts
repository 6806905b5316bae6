// Reads the mount table from /proc/self/mountinfo.

import { readFile } from "node:fs/promises";

export const networkTypes =
  /^(?:nfs4?|cifs|smb3|ceph|lustre|beegfs|gpfs|gfs2|ocfs2|fuse\.(?:glusterfs|ceph(?:-fuse)?|sshfs|rclone|s3fs|juicefs|seaweedfs|mfs))$/;

export type Mount = {
  /** A name for the mounted device that is the same in every mount namespace. */
  readonly device: string;
  /** The directory within the device that is mounted. */
  readonly root: string;
  readonly at: string;
  readonly type: string;
  /** The mount is read-only, although its file system is not. */
  readonly isReadOnlyView: boolean;
};

/**
 * Finds the mount that holds a path, without following symlinks. Rejects on systems other than
 * Linux.
 */
export async function findMount(path: string): Promise<Mount> {
  const mount = selectMount(await readMounts(), path);
  if (mount === undefined) throw new Error(`No mount holds ${path}.`);
  return mount;
}

/** Of several mounts at one place, the last hides the others. */
export function selectMount(mounts: readonly Mount[], path: string): Mount | undefined {
  const holders = mounts.filter(({ at }) => isPathWithin(path, at));
  return holders.sort((a, b) => a.at.length - b.at.length).at(-1);
}

export async function readMounts(): Promise<readonly Mount[]> {
  const text = await readFile("/proc/self/mountinfo", "utf8");
  return text.split("\n").filter(Boolean).map(parseMount);
}

/** Parses a line as described in proc_pid_mountinfo(5). */
function parseMount(line: string): Mount {
  const [front = "", back = ""] = line.split(" - ");
  const [, , number = "", root = "", at = "", mountOptions = ""] = front
    .split(" ")
    .map(unescapeOctal);
  const [type = "", source = "", options = ""] = back.split(" ").map(unescapeOctal);
  const upper = /(?:^|,)upperdir=([^,]*)/.exec(options)?.[1];
  // A disk's name survives a reboot. In-memory filesystems are identified by device number.
  const device = upper ?? (source.startsWith("/") ? source : `${number}:${type}:${source}`);
  const isReadOnlyView = mountOptions.startsWith("ro") && options.startsWith("rw");
  return { device: device.replaceAll(" ", "_"), root, at, type, isReadOnlyView };
}

function unescapeOctal(text: string): string {
  return text.replace(/\\([0-7]{3})/g, (_, digits: string) =>
    String.fromCharCode(Number.parseInt(digits, 8)),
  );
}

export function isPathWithin(path: string, directory: string): boolean {
  return directory === "/" || path === directory || path.startsWith(`${directory}/`);
}
