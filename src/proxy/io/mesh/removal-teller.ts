import { backoffMs, type NodeId } from "../../../lib/index.ts";
import type { RouteTable } from "../../route-table.ts";

type Untold = NonNullable<RouteTable["unattendedNodes"]>[number];

/** First pause before a node that did not confirm is told again; doubled each time. */
const pauseMinMs = 5_000;
const pauseMaxMs = 300_000;

type Try = { readonly failures: number; readonly nextMs: number };

/** Tells each node whose daemon does not run of the removed ones, until it has confirmed that. */
export class RemovalTeller {
  readonly #tell: (node: Untold, removedNodes: readonly NodeId[]) => Promise<void>;
  readonly #nowMs: () => number;
  #nodes: readonly Untold[] = [];
  #removedNodes: readonly NodeId[] = [];
  /** Of each node, by what it is to be told. */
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

  /** Tells those whose turn it is. */
  retry(): void {
    for (const node of this.#nodes) {
      const notice = this.#noticeTo(node);
      const { failures, nextMs } = this.#tries.get(notice) ?? { failures: 0, nextMs: 0 };
      if (this.#nowMs() < nextMs) continue;
      // Until the answer is there, and for good when it is.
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
