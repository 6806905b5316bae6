// Finds the process behind a control socket, so that a hung proxy can be killed.

import { readdir, readFile, readlink } from "node:fs/promises";

/** A listener in /proc/net/unix: `Num RefCount Protocol Flags Type St Inode Path`. */
const listenerRow = /^\S+ \S+ \S+ 00010000 \S+ \S+ +(\d+) (.*)$/gm;

/**
 * Returns the pid of the listener on `path` that has `argument` in its command line. Returns
 * undefined if the socket is ambiguous, since the result may be killed.
 */
export async function findSocketOwner(path: string, argument = path): Promise<number | undefined> {
  const sockets = (await readFileOrEmpty("/proc/net/unix"))
    .matchAll(listenerRow)
    .flatMap(([, inode, name]) => (name === path ? [`socket:[${inode}]`] : []))
    .toArray();
  const [socket, another] = sockets;
  if (socket === undefined || another !== undefined) return undefined;
  for (const pid of await listNumericEntries("/proc")) {
    if (!(await readFileOrEmpty(`/proc/${pid}/cmdline`)).includes(argument)) continue;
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
