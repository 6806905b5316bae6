// Raises a node warning while the proxy process is hung or cannot be started.

import { existsSync, rmSync, writeFileSync } from "node:fs";
import { Cell, messageOf, type ReadableCell } from "../../../lib/index.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import type { ProxyClientOptions, Session } from "./proxy-sessions.ts";
import { ownerOfSocket } from "./socket-owner.ts";

/** Leaves space for the remedy in a node report. */
const maxReasonLength = 300;

export class ProxyTrouble {
  readonly #options: ProxyClientOptions;
  readonly #warning = new Cell<NodeWarning | undefined>(undefined);
  readonly warning: ReadableCell<NodeWarning | undefined> = this.#warning;
  /** Incremented on each update, so that a slow pid lookup cannot overwrite a newer status. */
  #news = 0;
  /**
   * A marker file for a hung proxy. Operators then restart the daemon, which must not block on it.
   */
  readonly #markPath: string;

  constructor(options: ProxyClientOptions) {
    this.#options = options;
    this.#markPath = `${options.socketPath}.hangs`;
  }

  /** Whether this daemon or the previous one last found the proxy hung. */
  get hasHung(): boolean {
    return existsSync(this.#markPath);
  }

  /** Watches a session, and clears the warning while it responds. */
  attached({ connection, pid }: Session): void {
    const look = () => (connection.isSilent.get() ? this.#hangs(pid) : this.#set(undefined));
    const stop = connection.isSilent.subscribe(look);
    void connection.closed.then(stop);
    look();
  }

  /** Reports a proxy that hung before sending its pid. Never rejects. */
  async foundHung(): Promise<void> {
    const news = this.#news;
    const pid = await ownerOfSocket(this.#options.socketPath);
    if (news === this.#news) this.#hangs(pid);
  }

  /** Reports that no proxy could be attached to or started. */
  failed(error: unknown): void {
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

  #hangs(pid: number | undefined): void {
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
    this.#news += 1;
    this.#warning.set(warning);
    try {
      if (hangs) writeFileSync(this.#markPath, "");
      else rmSync(this.#markPath, { force: true });
    } catch (error) {
      this.#options.logger.warn(
        { error: messageOf(error) },
        "failed to update the hung proxy marker",
      );
    }
  }
}
