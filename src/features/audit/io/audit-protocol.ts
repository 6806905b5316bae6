// The peer protocol by which a node fetches the audit records that it is missing.

import { z } from "zod";
import type { Abortable } from "../../../lib/async.ts";
import { CodedError, type NodeId } from "../../../lib/index.ts";
import { type RpcHost, serveStream, streamProtocol } from "../../../transport/index.ts";
import { type ClusterEvent, parseEvent } from "../../events/index.ts";
import type { EventJournal } from "../../events/io/event-journal.ts";
import type { IndexRange } from "../index.ts";

/** At up to 30 kB per record, a frame stays well below the stream's size limit. */
const recordsPerFrame = 20;
/** Enough for a full year of records. */
const transferTimeoutMs = 300_000;

const index = z.int().nonnegative();
const ranges = z
  .array(z.object({ from: index, to: index }))
  .max(2_048)
  .readonly();

const frameSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("records"), records: z.array(z.unknown()).max(recordsPerFrame) }),
  /** `lacked` lists the ranges that the responding node is missing too. */
  z.object({ kind: z.literal("end"), lacked: ranges }),
]);

export const auditProtocol = streamProtocol({
  id: "/skein/audit/1",
  isBulk: true,
  request: ranges,
  response: frameSchema,
  openTimeoutMs: 5_000,
  timeoutMs: transferTimeoutMs,
  handlerTimeoutMs: transferTimeoutMs,
  maxConcurrent: 4,
});

/**
 * Passes a peer's records in the missing ranges to `onRecords`. Returns the ranges that the peer
 * lacks.
 */
export type FetchAudit = (
  node: NodeId,
  missing: readonly IndexRange[],
  onRecords: (records: readonly ClusterEvent[]) => Promise<void>,
  options: Abortable,
) => Promise<readonly IndexRange[]>;

/** Serves audit records to nodes that skipped log entries by a snapshot, and returns the client. */
export function serveAudit(
  host: RpcHost,
  journal: EventJournal,
  appliedIndex: () => number,
): FetchAudit {
  const call = serveStream(host, auditProtocol, async function* (missing, { signal }) {
    const notYetApplied = { from: appliedIndex() + 1, to: Number.MAX_SAFE_INTEGER };
    const lacked = [...journal.gaps.map(({ from, to }) => ({ from, to })), notYetApplied];
    const records: ClusterEvent[] = [];
    for await (const record of journal.read(0, { signal })) {
      if (isInIndexRanges(missing, record)) records.push(record);
      if (records.length === recordsPerFrame) yield { kind: "records", records: records.splice(0) };
    }
    yield { kind: "records", records };
    yield { kind: "end", lacked };
  });

  return async (node, missing, onRecords, options) => {
    for await (const frame of call(node, missing, options)) {
      if (frame.kind === "end") return frame.lacked;
      const records = frame.records.flatMap((value) => parseEvent(value) ?? []);
      await onRecords(records.filter((record) => isInIndexRanges(missing, record)));
    }
    throw new CodedError("incomplete", `The response from ${node} was incomplete. Try again.`);
  };
}

export function isInIndexRanges(
  ranges: readonly IndexRange[],
  { by, index: at }: ClusterEvent,
): boolean {
  return by === "log" && ranges.some(({ from, to }) => at >= from && at <= to);
}
