// Sends the list of removed nodes to each proxy whose daemon is down, until it confirms.

import { backoffMs, type NodeId } from "../../../lib/index.ts";
import type { RouteTable } from "../../route-table.ts";

type Untold = NonNullable<RouteTable["unattendedNodes"]>[number];

/** Initial retry delay. Doubles with each failure. */
const pauseMinMs = 5_000;
const pauseMaxMs = 300_000;

type Try = { readonly failures: number; readonly nextMs: number };

export class RemovalTeller {
  readonly #tell: (node: Untold, removedNodes: readonly NodeId[]) => Promise<void>;
  readonly #nowMs: () => number;
  #nodes: readonly Untold[] = [];
  #removedNodes: readonly NodeId[] = [];
  /** Retry state by recipient and notice content. */
  #tries = new Map<string, Try>();

  constructor(options: {
    readonly tell: (node: Untold, removedNodes: readonly NodeId[]) => Promise<void>;
    readonly nowMs: () => number;
  }) {
    this.#tell = options.tell;
    this.#nowMs = options.nowMs;
  }

  apply({ unattendedNodes = [], removedNodes = [] }: RouteTable): void {
    this.#nodes = removedNodes.length === 0 ? [] : unattendedNodes;
    this.#removedNodes = removedNodes;
    const wanted = new Set(this.#nodes.map((node) => this.#noticeTo(node)));
    for (const notice of this.#tries.keys()) if (!wanted.has(notice)) this.#tries.delete(notice);
    this.retry();
  }

  /** Sends the notices that are due. */
  retry(): void {
    for (const node of this.#nodes) {
      const notice = this.#noticeTo(node);
      const { failures, nextMs } = this.#tries.get(notice) ?? { failures: 0, nextMs: 0 };
      if (this.#nowMs() < nextMs) continue;
      // No retry while the notice is in flight, nor after it is confirmed.
      this.#tries.set(notice, { failures, nextMs: Number.POSITIVE_INFINITY });
      this.#tell(node, this.#removedNodes).catch(() => {
        if (!this.#tries.has(notice)) return;
        const pauseMs = backoffMs(failures, { initialMs: pauseMinMs, maxMs: pauseMaxMs });
        this.#tries.set(notice, { failures: failures + 1, nextMs: this.#nowMs() + pauseMs });
      });
    }
  }

  #noticeTo({ nodeId, host, port }: Untold): string {
    return `${nodeId} ${host} ${port} ${this.#removedNodes.join()}`;
  }
}
