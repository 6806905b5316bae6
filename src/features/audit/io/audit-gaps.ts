// Fills gaps in this node's audit log from its peers.

import { messageOf, type NodeId } from "../../../lib/index.ts";
import { memberStatus, nodeName } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { ClusterEvent } from "../../events/index.ts";
import type { EventJournal } from "../../events/io/event-journal.ts";
import { narrowed, type Stretch } from "../index.ts";
import { type FetchAudit, isIn, serveAudit } from "./audit-exchange.ts";

/** How many of the oldest members are queried, in addition to the voters. */
const elders = 5;

export type AuditGapsOptions = Pick<
  NodeContext,
  "self" | "state" | "observations" | "network" | "clock" | "logger"
> & {
  readonly journal: EventJournal;
  readonly voters: () => readonly NodeId[];
  /** Aborts a backfill. */
  readonly signal: AbortSignal;
};

/**
 * Copies the records that this node skipped by installing a snapshot, so that the audit log
 * outlives the nodes that first wrote it.
 */
export class AuditGaps {
  readonly #options: AuditGapsOptions;
  readonly #fetch: FetchAudit;
  #filling: Promise<void> | undefined;

  constructor(options: AuditGapsOptions) {
    this.#options = options;
    const { journal, state } = options;
    this.#fetch = serveAudit(options, journal, () => state.get().index);
  }

  /**
   * Concurrent callers share one backfill. Rejects if a node that may have the rest is unreachable.
   */
  fill(): Promise<void> {
    this.#filling ??= this.#fill().finally(() => {
      this.#filling = undefined;
    });
    return this.#filling;
  }

  async #fill(): Promise<void> {
    const { journal, state, observations, logger, signal } = this.#options;
    const { gaps } = journal;
    if (gaps.length === 0) return;
    let missing: readonly Stretch[] = gaps.map(({ from, to }) => ({ from, to }));
    const take = await this.#taker(missing);
    const silent: string[] = [];
    for (const node of this.#knowing()) {
      if (missing.length === 0) break;
      try {
        if (memberStatus(observations.get(), node) !== "alive")
          throw new Error("The node is not alive.");
        missing = narrowed(missing, await this.#fetch(node, missing, take, { signal }));
      } catch (error) {
        signal.throwIfAborted();
        logger.debug({ node, error: messageOf(error) }, "cannot fetch audit records");
        silent.push(nodeName(state.get(), node));
      }
    }
    if (missing.length > 0 && silent.length > 0) {
      throw new Error(`Part of the audit log may be on unreachable nodes: ${silent.join(", ")}.`);
    }
    // Records that no peer has predate the audit log, or were lost with their nodes.
    for (const gap of gaps) journal.close(gap);
  }

  /** Returns a writer that skips duplicates, including those from an interrupted backfill. */
  async #taker(missing: readonly Stretch[]) {
    const { journal, signal } = this.#options;
    const placeOf = ({ index, sequence }: ClusterEvent) => `${index}.${sequence}`;
    const known = new Set<string>();
    for await (const record of journal.read(0, { signal })) {
      if (isIn(missing, record)) known.add(placeOf(record));
    }
    return async (records: readonly ClusterEvent[]) => {
      const fresh = records.filter((record) => !known.has(placeOf(record)));
      for (const record of fresh) known.add(placeOf(record));
      journal.record(fresh);
      await journal.flushed();
    };
  }

  #knowing(): readonly NodeId[] {
    const { self, state, voters } = this.#options;
    const oldest = [...state.get().nodes.values()]
      .sort((a, b) => a.admittedAtMs - b.admittedAtMs)
      .slice(0, elders)
      .map(({ id }) => id);
    return [...new Set([...oldest, ...voters()])].filter((node) => node !== self);
  }
}
