import { readdir, readFile, readlink } from "node:fs/promises";

/** `Num RefCount Protocol Flags Type St Inode Path`, with the flag of one that listens. */
const listenerRow = /^\S+ \S+ \S+ 00010000 \S+ \S+ +(\d+) (.*)$/gm;

/**
 * The process that was started to listen on a unix socket, for when it cannot be asked. Undefined
 * unless /proc shows exactly one: a person will end it.
 */
export async function ownerOfSocket(path: string): Promise<number | undefined> {
  const sockets = (await textOf("/proc/net/unix"))
    .matchAll(listenerRow)
    .flatMap(([, inode, name]) => (name === path ? [`socket:[${inode}]`] : []))
    .toArray();
  const [socket, another] = sockets;
  if (socket === undefined || another !== undefined) return undefined;
  for (const pid of await numbersIn("/proc")) {
    if (!(await textOf(`/proc/${pid}/cmdline`)).includes(path)) continue;
    for (const fd of await numbersIn(`/proc/${pid}/fd`)) {
      if ((await readlink(`/proc/${pid}/fd/${fd}`).catch(() => "")) === socket) return pid;
    }
  }
  return undefined;
}

/** Processes end while they are looked at, and some are other users'. */
function textOf(file: string): Promise<string> {
  return readFile(file, "utf8").catch(() => "");
}

async function numbersIn(folder: string): Promise<readonly number[]> {
  return (await readdir(folder).catch(() => [])).map(Number).filter(Number.isInteger);
}
