// Finds the listening sockets of containers and process trees through /proc.

import { readlinkSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { setImmediate as nextTurn } from "node:timers/promises";
import { codeOf } from "../../lib/index.ts";
import type { Listener, SocketLook, SocketOwner } from "../index.ts";
import { countSockets, type KernelListener, readListeners, readSmall } from "./socket-tables.ts";

/**
 * Synchronous reads per event loop turn. Each takes microseconds, and several times that in the
 * thread pool.
 */
const readsPerTurn = 200;

/** Maps a pid to its children and the members of its session, whose parents may have exited. */
type Offspring = ReadonlyMap<number, readonly number[]>;

export class ProcSocketLook implements SocketLook {
  #ofMachine: Promise<readonly KernelListener[] | undefined> | undefined;
  #machineSign: Promise<string | undefined> | undefined;
  #offspring: Promise<Offspring> | undefined;

  async sign(owner: SocketOwner): Promise<string | undefined> {
    if (owner.kind === "network") return countSockets(owner.pid);
    this.#machineSign ??= this.#machine().then((all) => all?.map(({ inode }) => inode).join());
    return await this.#machineSign;
  }

  async listeners(owner: SocketOwner): Promise<readonly Listener[] | undefined> {
    try {
      if (owner.kind === "network") return await readListeners(owner.pid);
      const all = await this.#machine();
      this.#offspring ??= readOffspring();
      const own = await openFilesOf(owner.pids, await this.#offspring);
      return all?.filter(({ inode }) => own.has(`socket:[${inode}]`));
    } catch {
      return undefined;
    }
  }

  #machine(): Promise<readonly KernelListener[] | undefined> {
    this.#ofMachine ??= readListeners("self").catch(() => undefined);
    return this.#ofMachine;
  }
}

async function readOffspring(): Promise<Offspring> {
  const offspring = new Map<number, number[]>();
  await forEachNumbered("/proc", (pid) => {
    const stat = readSmall(`/proc/${pid}/stat`);
    if (stat === undefined) return;
    // The command name before these fields can contain any character.
    const [, parent, , session] = stat.slice(stat.lastIndexOf(")") + 2).split(" ", 4);
    for (const elder of [Number(parent), Number(session)]) {
      const known = offspring.get(elder) ?? [];
      known.push(pid);
      offspring.set(elder, known);
    }
  });
  return offspring;
}

async function openFilesOf(
  pids: readonly number[],
  offspring: Offspring,
): Promise<ReadonlySet<string>> {
  const files = new Set<string>();
  const family = new Set(pids);
  for (const pid of family) {
    for (const child of offspring.get(pid) ?? []) family.add(child);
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

async function forEachNumbered(folder: string, visit: (entry: number) => void): Promise<void> {
  const entries = (await readdir(folder)).map(Number).filter(Number.isInteger);
  for (const [i, entry] of entries.entries()) {
    visit(entry);
    if ((i + 1) % readsPerTurn === 0) await nextTurn();
  }
}

function ignoreGone(error: unknown): void {
  if (codeOf(error) !== "ENOENT" && codeOf(error) !== "ESRCH") throw error;
}
