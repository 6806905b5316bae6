// Raises a node warning while the proxy process is hung or cannot be started.

import { existsSync, rmSync, writeFileSync } from "node:fs";
import { readdir, readFile, readlink } from "node:fs/promises";
import { Cell, messageOf, type ReadableCell } from "../../../lib/index.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import type { ProxyClientOptions, ProxySession } from "./proxy-sessions.ts";

/** Leaves space for the remedy in a node report. */
const maxReasonLength = 300;

export class ProxyHealth {
  readonly #options: ProxyClientOptions;
  readonly #warning = new Cell<NodeWarning | undefined>(undefined);
  readonly warning: ReadableCell<NodeWarning | undefined> = this.#warning;
  /** Incremented on each update, so that a slow pid lookup cannot overwrite a newer status. */
  #generation = 0;
  /**
   * A marker file for a hung proxy. Operators then restart the daemon, which must not block on it.
   */
  readonly #markerPath: string;

  constructor(options: ProxyClientOptions) {
    this.#options = options;
    this.#markerPath = `${options.socketPath}.hangs`;
  }

  /** Whether this daemon or the previous one last found the proxy hung. */
  get hasHung(): boolean {
    return existsSync(this.#markerPath);
  }

  /** Watches a session, and clears the warning while it responds. */
  watchSession({ connection, pid }: ProxySession): void {
    const check = () =>
      connection.isUnresponsive.get() ? this.#warnHung(pid) : this.#set(undefined);
    const stop = connection.isUnresponsive.subscribe(check);
    void connection.closed.then(stop);
    check();
  }

  /** Reports a proxy that hung before sending its pid. Never rejects. */
  async reportHung(): Promise<void> {
    const generation = this.#generation;
    const pid = await findSocketOwner(this.#options.socketPath);
    if (generation === this.#generation) this.#warnHung(pid);
  }

  /** Reports that no proxy could be attached to or started. */
  reportFailure(error: unknown): void {
    const reason = messageOf(error).slice(0, maxReasonLength).replace(/\.$/, "");
    this.#set(
      nodeWarning(
        "proxy_down",
        (node = "this machine") =>
          `the proxy of ${node} does not start, so its ports are closed. ${reason}`,
        {
          remedy: (node = "this machine") => `Fix the cause on ${node}; the daemon keeps retrying`,
        },
      ),
    );
  }

  #warnHung(pid: number | undefined): void {
    const { socketPath, logger } = this.#options;
    const advice =
      pid === undefined
        ? {
            remedy: `Kill the process that listens on ${socketPath}, and the daemon will start a new one`,
          }
        : {
            remedy: "Kill it, and the daemon will start a new one",
            command: `sudo kill -9 ${pid}`,
          };
    logger.error(advice, "proxy is unresponsive");
    const summary = (node = "this machine") =>
      `the proxy of ${node} hangs, and none of its ports respond`;
    this.#set(nodeWarning("proxy_down", summary, advice), {
      hangs: true,
    });
  }

  #set(warning: NodeWarning | undefined, { hangs = false } = {}): void {
    this.#generation += 1;
    this.#warning.set(warning);
    try {
      if (hangs) writeFileSync(this.#markerPath, "");
      else rmSync(this.#markerPath, { force: true });
    } catch (error) {
      this.#options.logger.warn(
        { error: messageOf(error) },
        "failed to update the hung proxy marker; check the data directory's disk space and permissions",
      );
    }
  }
}

/** A listener in /proc/net/unix: `Num RefCount Protocol Flags Type St Inode Path`. */
const listenerRow = /^\S+ \S+ \S+ 00010000 \S+ \S+ +(\d+) (.*)$/gm;

/**
 * Returns the pid of the listener that has `path` in its command line. Returns undefined if the
 * socket is ambiguous, since the operator will be advised to kill the result.
 */
async function findSocketOwner(path: string): Promise<number | undefined> {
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
