import { existsSync, rmSync, writeFileSync } from "node:fs";
import { Cell, messageOf, type ReadableCell } from "../../../lib/index.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import type { ProxyClientOptions, Session } from "./proxy-sessions.ts";
import { ownerOfSocket } from "./socket-owner.ts";

/** Leaves room for the remedy in a report. */
const maxReasonLength = 300;

/** Why no port of this machine answers, for a person. */
export class ProxyTrouble {
  readonly #options: ProxyClientOptions;
  readonly #warning = new Cell<NodeWarning | undefined>(undefined);
  readonly warning: ReadableCell<NodeWarning | undefined> = this.#warning;
  /** Counts what was learnt, so that a search for the process does not undo later news. */
  #news = 0;
  /** There while the proxy hangs: people restart the daemon then, and the next must not wait. */
  readonly #markPath: string;

  constructor(options: ProxyClientOptions) {
    this.#options = options;
    this.#markPath = `${options.socketPath}.hangs`;
  }

  /** As this daemon or the one before it found last. */
  get hasHung(): boolean {
    return existsSync(this.#markPath);
  }

  /** All is well while this one answers. */
  attached({ connection, pid }: Session): void {
    const look = () => (connection.isSilent.get() ? this.#hangs(pid) : this.#set(undefined));
    const stop = connection.isSilent.subscribe(look);
    void connection.closed.then(stop);
    look();
  }

  /** A process does not even say which it is. Never rejects. */
  async foundHung(): Promise<void> {
    const news = this.#news;
    const pid = await ownerOfSocket(this.#options.socketPath);
    if (news === this.#news) this.#hangs(pid);
  }

  /** No process could be attached to, or started. */
  failed(error: unknown): void {
    const reason = messageOf(error).slice(0, maxReasonLength).replace(/\.$/, "");
    this.#set(
      nodeWarning(
        "proxy_down",
        (node = "this machine") =>
          `the proxy of ${node} does not start, and its ports are closed. ${reason}`,
        { remedy: (node = "this machine") => `Mend that on ${node}; the daemon keeps trying` },
      ),
    );
  }

  #hangs(pid: number | undefined): void {
    const { socketPath, logger } = this.#options;
    const advice =
      pid === undefined
        ? { remedy: `End the process that listens on ${socketPath}, and the daemon starts another` }
        : { remedy: "End it, and the daemon starts another", command: `sudo kill -9 ${pid}` };
    logger.error(advice, "proxy hangs");
    const summary = (node = "this machine") =>
      `the proxy of ${node} hangs, and no port of it answers`;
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
      this.#options.logger.warn({ error: messageOf(error) }, "the proxy's state is not noted");
    }
  }
}
