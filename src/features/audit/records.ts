import { isRenewal } from "../../model/state/fsm/renewals.ts";
import {
  type Actor,
  type AppliedEntry,
  type AuditCommand,
  type AuditRecord,
  maxAuditDetailLength,
  maxAuditDetails,
} from "../../model/state/index.ts";
import type { ClusterEvent } from "../events/index.ts";
import { describeCommandForAudit } from "./describe-command.ts";

/**
 * Converts audit records to events, so that the event journal can store, filter and order them.
 * `reason` holds the action, and `asker` the actor.
 */

/**
 * Returns the audit events of an accepted entry, identical on every node. Renewals and entries
 * without an actor have none.
 */
export function deriveAuditEvents(
  entry: AppliedEntry,
  { timeMs }: { readonly timeMs: number },
): readonly ClusterEvent[] {
  const { command, authority, before, after } = entry;
  const { index } = after;
  if (command.kind === "note_deed") return [noteToAuditEvent(command, { by: "log", index })];
  // Log entries from before the audit log have only the token.
  const actor: Actor | undefined =
    entry.asker ??
    (authority && "tokenId" in authority ? { node: "", tokenId: authority.tokenId } : undefined);
  if (actor === undefined || isRenewal(entry)) return [];
  return describeCommandForAudit({ before, after, command }).map((record, sequence) =>
    toEvent(truncateAuditRecord(record), { by: "log", index, sequence, timeMs, asker: actor }),
  );
}

/**
 * Converts an action that has no Raft command of its own. The serving node stores it at once, and
 * every node after the commit; `key` deduplicates the two.
 */
export function noteToAuditEvent(
  { id, deed: record, by: actor, nowMs }: AuditCommand,
  origin: Pick<ClusterEvent, "by" | "index">,
): ClusterEvent {
  return toEvent(record, { ...origin, sequence: 0, timeMs: nowMs, asker: actor, key: id });
}

/** Truncates a record to the size limits of the Raft log and the journal. */
export function truncateAuditRecord({ action, object, details }: AuditRecord): AuditRecord {
  const truncate = (text: string) =>
    text.length > maxAuditDetailLength
      ? `${text.slice(0, maxAuditDetailLength - 1).toWellFormed()}…`
      : text;
  const kept =
    details.length > maxAuditDetails
      ? [
          ...details.slice(0, maxAuditDetails - 1),
          `and ${details.length - maxAuditDetails + 1} more`,
        ]
      : details;
  return {
    action,
    object: { ...object, name: truncate(object.name) },
    details: kept.map(truncate),
  };
}

function toEvent(
  { action, object, details }: AuditRecord,
  rest: Pick<ClusterEvent, "by" | "index" | "sequence" | "timeMs" | "asker" | "key">,
): ClusterEvent {
  return { ...rest, type: "Normal", reason: action, object, message: "", details };
}
