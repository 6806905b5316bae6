// Finds the process that listens on a unix socket, using /proc.

import { readdir, readFile, readlink } from "node:fs/promises";

/** Matches listening sockets in `Num RefCount Protocol Flags Type St Inode Path`. */
const listenerRow = /^\S+ \S+ \S+ 00010000 \S+ \S+ +(\d+) (.*)$/gm;

/**
 * Returns the pid of the listener that has `path` in its command line. Returns undefined if the
 * socket is ambiguous, since the operator will be advised to kill the result.
 */
export async function findSocketOwner(path: string): Promise<number | undefined> {
  const sockets = (await readFileOrEmpty("/proc/net/unix"))
    .matchAll(listenerRow)
    .flatMap(([, inode, name]) => (name === path ? [`socket:[${inode}]`] : []))
    .toArray();
  const [socket, another] = sockets;
  if (socket === undefined || another !== undefined) return undefined;
  for (const pid of await listNumericEntries("/proc")) {
    if (!(await readFileOrEmpty(`/proc/${pid}/cmdline`)).includes(path)) continue;
    for (const fd of await listNumericEntries(`/proc/${pid}/fd`)) {
      if ((await readlink(`/proc/${pid}/fd/${fd}`).catch(() => "")) === socket) return pid;
    }
  }
  return undefined;
}

/** Ignores errors: processes exit during the scan, and some belong to other users. */
function readFileOrEmpty(file: string): Promise<string> {
  return readFile(file, "utf8").catch(() => "");
}

async function listNumericEntries(folder: string): Promise<readonly number[]> {
  return (await readdir(folder).catch(() => [])).map(Number).filter(Number.isInteger);
}
