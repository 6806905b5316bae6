import { splitCommaList } from "../../../api/contract/common/queries.ts";
import type { AuditRecordView, AuditView } from "../../../api/contract/index.ts";
import type { RouteRequest } from "../../../api/server/handler.ts";
import { toActorView } from "../../../api/views/actor-view.ts";
import { formatIsoTime } from "../../../lib/format-time.ts";
import { parseOptionalTime } from "../../events/event-handlers.ts";
import {
  type ClusterEvent,
  eventIdOf,
  formatEventObject,
  NewestEvents,
} from "../../events/index.ts";
import type { EventJournal } from "../../events/io/event-journal.ts";
import { type AuditSelection, isSelectedRecord } from "../index.ts";

/** Returns the newest matching records in this node's audit log. */
export async function queryAuditLog(
  journal: EventJournal,
  { query, within, mayRead, signal }: RouteRequest<"listAudit">,
): Promise<AuditView> {
  const selection: AuditSelection = {
    namespace: query.namespace,
    within,
    objects: splitCommaList(query.object),
    reasons: splitCommaList(query.action),
    actors: splitCommaList(query.by),
    types: [],
    sinceMs: parseOptionalTime(query.since) ?? 0,
    untilMs: parseOptionalTime(query.until),
    limit: query.limit,
  };
  const isWhole = journal.gaps.length === 0;
  const newest = new NewestEvents(selection.limit);
  // Backfilled records are old but stored in a recent file.
  const isEnough = (newestLeftMs: number) =>
    (newest.list()[0]?.timeMs ?? 0) > newestLeftMs && newest.truncateIfFull();
  for await (const record of journal.read(selection.sinceMs, { isEnough, signal })) {
    if (isSelectedRecord(record, selection) && (mayRead?.(recordView(record)) ?? true))
      newest.add(record);
  }
  return { records: newest.list().map(recordView), isCut: newest.isCut, isWhole };
}

function recordView(record: ClusterEvent): AuditRecordView {
  const {
    timeMs,
    asker: actor,
    reason,
    object,
    message,
    details = [message],
    key,
    by,
    index,
  } = record;
  return {
    version: 1,
    id: eventIdOf(record),
    time: formatIsoTime(timeMs),
    by: actor === undefined ? null : toActorView(actor),
    action: reason,
    object: formatEventObject(
      object.kind === "namespace" ? { ...object, namespace: undefined } : object,
    ),
    namespace: object.namespace ?? null,
    details: [...details],
    index: key === undefined && by === "log" ? index : null,
    queuedAt: actor?.queuedAtMs === undefined ? null : formatIsoTime(actor.queuedAtMs),
  };
}
