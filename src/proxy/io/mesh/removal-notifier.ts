// Sends the list of removed nodes to each proxy whose daemon is down, until it confirms.

import { backoffMs, type NodeId } from "../../../lib/index.ts";
import type { RouteTable } from "../../route-table.ts";

type Recipient = NonNullable<RouteTable["unattendedNodes"]>[number];

/** Initial retry delay. Doubles with each failure. */
const pauseMinMs = 5_000;
const pauseMaxMs = 300_000;

type RetryState = { readonly failures: number; readonly nextMs: number };

export class RemovalNotifier {
  readonly #notify: (node: Recipient, removedNodes: readonly NodeId[]) => Promise<void>;
  readonly #nowMs: () => number;
  #nodes: readonly Recipient[] = [];
  #removedNodes: readonly NodeId[] = [];
  /** Retry state by recipient and notice content. */
  #retries = new Map<string, RetryState>();

  constructor(options: {
    readonly notify: (node: Recipient, removedNodes: readonly NodeId[]) => Promise<void>;
    readonly nowMs: () => number;
  }) {
    this.#notify = options.notify;
    this.#nowMs = options.nowMs;
  }

  apply({
    unattendedNodes = [],
    removedNodes = [],
  }: Pick<RouteTable, "unattendedNodes" | "removedNodes">): void {
    this.#nodes = removedNodes.length === 0 ? [] : unattendedNodes;
    this.#removedNodes = removedNodes;
    const desired = new Set(this.#nodes.map((node) => this.#noticeKey(node)));
    for (const notice of this.#retries.keys())
      if (!desired.has(notice)) this.#retries.delete(notice);
    this.retry();
  }

  /** Sends the notices that are due. */
  retry(): void {
    for (const node of this.#nodes) {
      const notice = this.#noticeKey(node);
      const { failures, nextMs } = this.#retries.get(notice) ?? { failures: 0, nextMs: 0 };
      if (this.#nowMs() < nextMs) continue;
      // No retry while the notice is in flight, nor after it is confirmed.
      this.#retries.set(notice, { failures, nextMs: Number.POSITIVE_INFINITY });
      this.#notify(node, this.#removedNodes).catch(() => {
        if (!this.#retries.has(notice)) return;
        const pauseMs = backoffMs(failures, { initialMs: pauseMinMs, maxMs: pauseMaxMs });
        this.#retries.set(notice, { failures: failures + 1, nextMs: this.#nowMs() + pauseMs });
      });
    }
  }

  #noticeKey({ nodeId, host, port }: Recipient): string {
    return `${nodeId} ${host} ${port} ${this.#removedNodes.join()}`;
  }
}
