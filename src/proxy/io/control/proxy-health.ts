// Raises a node warning while the proxy process is unresponsive or cannot be started, and kills a
// hung one.

import { existsSync, rmSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { Cell, messageOf, type ReadableCell } from "../../../lib/index.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import { waitUntilHung } from "../../hang-detector.ts";
import type { ControlConnection } from "./control-connection.ts";
import type { ProxyClientOptions } from "./proxy-sessions.ts";
import { findSocketOwner } from "./socket-owner.ts";

/** Leaves space for the remedy in a node report. */
const maxReasonLength = 300;

export class ProxyHealth {
  readonly #options: ProxyClientOptions;
  readonly #warning = new Cell<NodeWarning | undefined>(undefined);
  readonly warning: ReadableCell<NodeWarning | undefined> = this.#warning;
  /**
   * A marker file for a hung proxy. Operators then restart the daemon, which must not block on it.
   */
  readonly #markerPath: string;
  #sessionPid: number | undefined;

  constructor(options: ProxyClientOptions) {
    this.#options = options;
    this.#markerPath = `${options.socketPath}.hangs`;
  }

  /** Whether this daemon or the previous one last found the proxy hung. */
  get hasHung(): boolean {
    return existsSync(this.#markerPath);
  }

  /** Warns while the connection is unresponsive. */
  watch({ isUnresponsive, closed }: ControlConnection): void {
    let outage: AbortController | undefined;
    const stop = isUnresponsive.subscribe(() => {
      outage?.abort();
      if (!isUnresponsive.get()) return this.#set(undefined);
      outage = new AbortController();
      void this.#handleOutage(outage.signal);
    });
    void closed.then(() => {
      stop();
      this.#sessionPid = undefined;
      outage?.abort();
    });
  }

  reportAttached(pid: number): void {
    this.#sessionPid = pid;
    this.#set(undefined);
  }

  /** Runs until the proxy responds, exits or proves to be hung. Never rejects. */
  async #handleOutage(signal: AbortSignal): Promise<void> {
    const { socketPath, clock, logger } = this.#options;
    const owner = await findSocketOwner(socketPath);
    if (signal.aborted) return;
    // After a hot restart, the socket belongs to the successor of this session's proxy.
    const pid = owner === (this.#sessionPid ?? owner) ? owner : undefined;
    this.#warnHung(pid ?? this.#sessionPid);
    // The pid that a proxy reports may be of another namespace, so it is never killed unverified.
    if (pid === undefined) return;
    try {
      const reason = await waitUntilHung(() => readCpuMs(pid), { clock, signal });
      logger.error({ pid, reason }, "killing the hung proxy, will restart it");
      process.kill(pid, "SIGKILL");
    } catch (error) {
      if (signal.aborted) return;
      logger.warn(
        { pid, error: messageOf(error) },
        "failed to kill the hung proxy; see `skein status`",
      );
    }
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

/** Linux reports CPU time in hundredths of a second. */
const tickMs = 10;

/** Reads the user and system time of the main thread, which serves the control socket. */
async function readCpuMs(pid: number): Promise<number> {
  const stat = await readFile(`/proc/${pid}/task/${pid}/stat`, "utf8");
  const [user, system] = stat
    .slice(stat.lastIndexOf(")") + 2)
    .split(" ")
    .slice(11);
  return (Number(user) + Number(system)) * tickMs;
}
