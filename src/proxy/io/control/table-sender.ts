// Assigns versions to route tables and sends the newest to the current proxy process.

import { Cell, type Logger, messageOf, type ReadableCell, whenCell } from "../../../lib/index.ts";
import type { DiscoveryStatus } from "../../discovery/index.ts";
import type { ProxyPortProblem, RoutePlan, TableAck } from "../../index.ts";
import { downgradePlan } from "../../proxy-compat.ts";
import type { ProxySession } from "./proxy-sessions.ts";

/** The acknowledgement of a table, with the sequence number of its `set` call. */
type Acknowledged = { readonly sequence: number; readonly ack: TableAck };

type SenderOptions = {
  readonly session: ReadableCell<ProxySession | undefined>;
  readonly onDiscoveryStatus: (status: DiscoveryStatus | undefined) => void;
  /** Extends the port problems that the proxy reported. */
  readonly extendProblems: (
    session: ProxySession,
    reported: readonly ProxyPortProblem[],
  ) => readonly ProxyPortProblem[];
  readonly logger: Logger;
  readonly signal: AbortSignal;
};

export class RouteTableSender {
  readonly #options: SenderOptions;
  readonly #acknowledged = new Cell<Acknowledged | undefined>(undefined);
  #desired: { readonly sequence: number; readonly plan: RoutePlan } | undefined;
  #isSending = false;

  constructor(options: SenderOptions) {
    this.#options = options;
  }

  get newest(): RoutePlan | undefined {
    return this.#desired?.plan;
  }

  async set(plan: RoutePlan, signal: AbortSignal): Promise<TableAck> {
    const sequence = (this.#desired?.sequence ?? 0) + 1;
    this.#desired = { sequence, plan };
    this.send();
    const either = AbortSignal.any([signal, this.#options.signal]);
    const isReached = (value: Acknowledged | undefined) =>
      value !== undefined && value.sequence >= sequence;
    const acknowledged = await whenCell(this.#acknowledged, isReached, { signal: either });
    return acknowledged?.ack ?? { version: 0, problems: [] };
  }

  /** Sends the newest table. At most one is in flight. */
  send(): void {
    const session = this.#options.session.get();
    if (this.#isSending || session === undefined || this.#desired === undefined) return;
    this.#isSending = true;
    void this.#sendNewest(session).finally(() => {
      this.#isSending = false;
      // The session ended with a table in flight, so resend it on the next one.
      if (this.#options.session.get() !== session) this.send();
    });
  }

  async #sendNewest(session: ProxySession): Promise<void> {
    let sent = 0;
    try {
      while (this.#desired !== undefined && this.#desired.sequence !== sent) {
        const { sequence, plan } = this.#desired;
        const table = { ...downgradePlan(session.revision, plan), version: session.version + 1 };
        const { version, problems, names } = await session.connection.request(
          { kind: "table", table },
          { signal: this.#options.signal },
        );
        session.version = version;
        this.#options.onDiscoveryStatus(names);
        sent = sequence;
        this.#acknowledged.set({
          sequence,
          ack: { version, problems: this.#options.extendProblems(session, problems) },
        });
      }
    } catch (error) {
      if (this.#options.signal.aborted) return;
      this.#options.logger.warn(
        { error: messageOf(error) },
        "failed to send the route table, reconnecting",
      );
      // Drop the session, whose state is now unknown. The next one starts from scratch.
      session.connection[Symbol.dispose]();
    }
  }
}
