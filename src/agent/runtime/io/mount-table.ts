// Reads the mount table from /proc/self/mountinfo.

import { readFile } from "node:fs/promises";

type Mount = {
  /** A name for the mounted device that is the same in every mount namespace. */
  readonly device: string;
  /** The directory within the device that is mounted. */
  readonly root: string;
  readonly at: string;
  readonly type: string;
};

/**
 * Finds the mount that holds a path, without following symlinks. Rejects on systems other than
 * Linux.
 */
export async function findMount(path: string): Promise<Mount> {
  const mounts = (await readMounts()).filter(({ at }) => isPathWithin(path, at));
  return mounts.reduce((best, each) => (each.at.length >= best.at.length ? each : best));
}

export async function readMounts(): Promise<readonly Mount[]> {
  const text = await readFile("/proc/self/mountinfo", "utf8");
  return text.split("\n").filter(Boolean).map(parseMount);
}

/** Parses a line as described in proc_pid_mountinfo(5). */
function parseMount(line: string): Mount {
  const [front = "", back = ""] = line.split(" - ");
  const [, , number = "", root = "", at = ""] = front.split(" ").map(unescapeOctal);
  const [type = "", source = "", options = ""] = back.split(" ").map(unescapeOctal);
  const upper = /(?:^|,)upperdir=([^,]*)/.exec(options)?.[1];
  // A disk's name survives a reboot. In-memory filesystems are identified by device number.
  const device = upper ?? (source.startsWith("/") ? source : `${number}:${type}:${source}`);
  return { device: device.replaceAll(" ", "_"), root, at, type };
}

function unescapeOctal(text: string): string {
  return text.replace(/\\([0-7]{3})/g, (_, digits: string) =>
    String.fromCharCode(Number.parseInt(digits, 8)),
  );
}

export function isPathWithin(path: string, directory: string): boolean {
  return directory === "/" || path === directory || path.startsWith(`${directory}/`);
}
