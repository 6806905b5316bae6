// Finds the listening sockets of containers and process trees through /proc.

import { readlinkSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { setImmediate as nextTurn } from "node:timers/promises";
import { ignoreCodes } from "../../lib/index.ts";
import type { ListeningSocket, SocketOwner, SocketScanner } from "../index.ts";
import { countSockets, type KernelListener, readListeners, readProcFile } from "./socket-tables.ts";

/**
 * Synchronous reads per event loop turn. Each takes microseconds, and several times that in the
 * thread pool.
 */
const readsPerTurn = 200;

/** Maps a pid to its children and the members of its session, whose parents may have exited. */
type ProcessTree = ReadonlyMap<number, readonly number[]>;

export class ProcSocketScanner implements SocketScanner {
  #hostListeners: Promise<readonly KernelListener[] | undefined> | undefined;
  #hostFingerprint: Promise<string | undefined> | undefined;
  #processTree: Promise<ProcessTree> | undefined;

  async fingerprint(owner: SocketOwner): Promise<string | undefined> {
    if (owner.kind === "network") return countSockets(owner.pid);
    this.#hostFingerprint ??= this.#readHostListeners().then((all) =>
      all?.map(({ inode }) => inode).join(),
    );
    return await this.#hostFingerprint;
  }

  async listeners(owner: SocketOwner): Promise<readonly ListeningSocket[] | undefined> {
    try {
      if (owner.kind === "network") return await readListeners(owner.pid);
      const all = await this.#readHostListeners();
      this.#processTree ??= readProcessTree();
      const openFiles = await listOpenFiles(owner.pids, await this.#processTree);
      return all?.filter(({ inode }) => openFiles.has(`socket:[${inode}]`));
    } catch {
      return undefined;
    }
  }

  #readHostListeners(): Promise<readonly KernelListener[] | undefined> {
    this.#hostListeners ??= readListeners("self").catch(() => undefined);
    return this.#hostListeners;
  }
}

async function readProcessTree(): Promise<ProcessTree> {
  const tree = new Map<number, number[]>();
  await forEachNumbered("/proc", (pid) => {
    const stat = readProcFile(`/proc/${pid}/stat`);
    if (stat === undefined) return;
    // The command name before these fields can contain any character.
    const [, parent, , session] = stat.slice(stat.lastIndexOf(")") + 2).split(" ", 4);
    for (const ancestor of [Number(parent), Number(session)]) {
      const known = tree.get(ancestor) ?? [];
      known.push(pid);
      tree.set(ancestor, known);
    }
  });
  return tree;
}

async function listOpenFiles(
  pids: readonly number[],
  tree: ProcessTree,
): Promise<ReadonlySet<string>> {
  const files = new Set<string>();
  const descendants = new Set(pids);
  for (const pid of descendants) {
    for (const child of tree.get(pid) ?? []) descendants.add(child);
    await forEachNumbered(`/proc/${pid}/fd`, (file) => {
      try {
        files.add(readlinkSync(`/proc/${pid}/fd/${file}`));
      } catch (error) {
        ignoreGone(error);
      }
    }).catch(ignoreGone);
  }
  return files;
}

async function forEachNumbered(
  directory: string,
  callback: (entry: number) => void,
): Promise<void> {
  const entries = (await readdir(directory)).map(Number).filter(Number.isInteger);
  for (const [i, entry] of entries.entries()) {
    callback(entry);
    if ((i + 1) % readsPerTurn === 0) await nextTurn();
  }
}

const ignoreGone = ignoreCodes("ENOENT", "ESRCH");
