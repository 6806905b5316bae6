// Fills gaps in this node's audit log from its peers.

import { messageOf, type NodeId } from "../../../lib/index.ts";
import { memberStatus, nodeName } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { ClusterEvent } from "../../events/index.ts";
import type { EventJournal } from "../../events/io/event-journal.ts";
import { type IndexRange, intersectRanges } from "../index.ts";
import { type FetchAudit, isInIndexRanges, serveAudit } from "./audit-protocol.ts";

/** How many of the oldest members are queried, in addition to the voters. */
const oldestPeerCount = 5;

export type AuditBackfillOptions = Pick<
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
export class AuditBackfill {
  readonly #options: AuditBackfillOptions;
  readonly #fetch: FetchAudit;
  #inFlight: Promise<void> | undefined;

  constructor(options: AuditBackfillOptions) {
    this.#options = options;
    const { journal, state } = options;
    this.#fetch = serveAudit(options, journal, () => state.get().index);
  }

  /**
   * Concurrent callers share one backfill. Rejects if a node that may have the rest is unreachable.
   */
  fill(): Promise<void> {
    this.#inFlight ??= this.#fill().finally(() => {
      this.#inFlight = undefined;
    });
    return this.#inFlight;
  }

  async #fill(): Promise<void> {
    const { journal, state, observations, logger, signal } = this.#options;
    const { gaps } = journal;
    if (gaps.length === 0) return;
    let missing: readonly IndexRange[] = gaps.map(({ from, to }) => ({ from, to }));
    const write = await this.#createWriter(missing);
    const unreachable: string[] = [];
    for (const node of this.#sourceNodes()) {
      if (missing.length === 0) break;
      try {
        if (memberStatus(observations.get(), node) !== "alive")
          throw new Error("The node is not alive.");
        missing = intersectRanges(missing, await this.#fetch(node, missing, write, { signal }));
      } catch (error) {
        signal.throwIfAborted();
        logger.debug({ node, error: messageOf(error) }, "cannot fetch audit records");
        unreachable.push(nodeName(state.get(), node));
      }
    }
    if (missing.length > 0 && unreachable.length > 0) {
      throw new Error(
        `Part of the audit log may be on unreachable nodes: ${unreachable.join(", ")}. Skein fetches it when they return.`,
      );
    }
    // Records that no peer has predate the audit log, or were lost with their nodes.
    for (const gap of gaps) journal.closeGap(gap);
  }

  /** Returns a writer that skips duplicates, including those from an interrupted backfill. */
  async #createWriter(missing: readonly IndexRange[]) {
    const { journal, signal } = this.#options;
    const positionOf = ({ index, sequence }: ClusterEvent) => `${index}.${sequence}`;
    const known = new Set<string>();
    for await (const record of journal.read(0, { signal })) {
      if (isInIndexRanges(missing, record)) known.add(positionOf(record));
    }
    return async (records: readonly ClusterEvent[]) => {
      const fresh = records.filter((record) => !known.has(positionOf(record)));
      for (const record of fresh) known.add(positionOf(record));
      journal.record(fresh);
      await journal.flushed();
    };
  }

  #sourceNodes(): readonly NodeId[] {
    const { self, state, voters } = this.#options;
    const oldest = [...state.get().nodes.values()]
      .sort((a, b) => a.admittedAtMs - b.admittedAtMs)
      .slice(0, oldestPeerCount)
      .map(({ id }) => id);
    return [...new Set([...oldest, ...voters()])].filter((node) => node !== self);
  }
}
