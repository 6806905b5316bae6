// Decodes gossiped records into the observed state.

import { Cell, type NodeId, type ReadableCell } from "../../lib/index.ts";
import {
  decodeReport,
  type Member,
  type NodeReport,
  type Observations,
  sameValue,
} from "../../model/state/index.ts";

/** The output of gossip: membership and opaque records. */
type GossipState = {
  readonly members: ReadableCell<ReadonlyMap<NodeId, Member>>;
  readonly records: ReadableCell<ReadonlyMap<NodeId, { readonly body: Uint8Array }>>;
};

/**
 * Builds {@link Observations}, decoding each record once. A node with an undecodable record has no
 * report.
 */
export function decodeObservations(
  { members, records }: GossipState,
  decode: typeof decodeReport = decodeReport,
): {
  readonly cell: ReadableCell<Observations>;
  readonly stop: () => void;
} {
  let decoded = new Map<NodeId, { body: Uint8Array; report: NodeReport | undefined }>();

  function read(): Observations {
    const next: typeof decoded = new Map();
    const reports = new Map<NodeId, NodeReport>();
    for (const [node, { body }] of records.get()) {
      const known = decoded.get(node);
      const entry =
        known?.body === body
          ? known
          : { body, report: reuseUnchangedTasks(decode(body, node, known?.report), known?.report) };
      next.set(node, entry);
      if (entry.report !== undefined) reports.set(node, entry.report);
    }
    decoded = next;
    return { members: members.get(), reports };
  }

  const cell = new Cell(read());
  const update = () => cell.set(read());
  const stops = [members.subscribe(update), records.subscribe(update)];
  return {
    cell,
    stop: () => {
      for (const stop of stops) stop();
    },
  };
}

/**
 * Reuses the previous task list, or each unchanged status, so that readers can compare by identity.
 * Changed statuses are cloned: their strings are slices of the whole report's text, and would keep
 * it in memory.
 */
function reuseUnchangedTasks(
  report: NodeReport | undefined,
  before: NodeReport | undefined,
): NodeReport | undefined {
  if (report === undefined || before === undefined) return report;
  if (sameValue(report.tasks, before.tasks)) return { ...report, tasks: before.tasks };
  const known = new Map(before.tasks.map((status) => [status.taskId, status]));
  const tasks = report.tasks.map((status) => {
    const old = known.get(status.taskId);
    return old !== undefined && sameValue(old, status) ? old : structuredClone(status);
  });
  return { ...report, tasks };
}
