import {
  type AppliedEntry,
  type Asker,
  type Deed,
  type DeedCommand,
  maxDetailLength,
  maxDetails,
} from "../../model/state/index.ts";
import type { ClusterEvent } from "../events/index.ts";
import { deedsOf } from "./deeds.ts";

/**
 * Converts audit records to events, so that the event journal can store, filter and order them.
 * `reason` holds the action, and `asker` the actor.
 */

/**
 * Returns the audit events of an accepted entry, identical on every node. Entries without an actor
 * have none.
 */
export function recordsOf(
  entry: AppliedEntry,
  { timeMs }: { readonly timeMs: number },
): readonly ClusterEvent[] {
  const { command, authority, before, after } = entry;
  const { index } = after;
  if (command.kind === "note_deed") return [recordOfNote(command, { by: "log", index })];
  // A daemon that predates the audit log sends only the token.
  const asker: Asker | undefined =
    entry.asker ?? (authority && { node: "", tokenId: authority.tokenId });
  if (asker === undefined) return [];
  return deedsOf({ before, after, command }).map((deed, sequence) =>
    recordOf(fitted(deed), { by: "log", index, sequence, timeMs, asker }),
  );
}

/**
 * Converts an action that has no Raft command of its own. The serving node stores it at once, and
 * every node after the commit; `key` deduplicates the two.
 */
export function recordOfNote(
  { id, deed, by: asker, nowMs }: DeedCommand,
  place: Pick<ClusterEvent, "by" | "index">,
): ClusterEvent {
  return recordOf(deed, { ...place, sequence: 0, timeMs: nowMs, asker, key: id });
}

/** Truncates a record to the size limits of the Raft log and the journal. */
export function fitted({ action, object, details }: Deed): Deed {
  const cut = (text: string) =>
    text.length > maxDetailLength ? `${text.slice(0, maxDetailLength - 1).toWellFormed()}…` : text;
  const kept =
    details.length > maxDetails
      ? [...details.slice(0, maxDetails - 1), `and ${details.length - maxDetails + 1} more`]
      : details;
  return { action, object: { ...object, name: cut(object.name) }, details: kept.map(cut) };
}

function recordOf(
  { action, object, details }: Deed,
  rest: Pick<ClusterEvent, "by" | "index" | "sequence" | "timeMs" | "asker" | "key">,
): ClusterEvent {
  return { ...rest, type: "Normal", reason: action, object, message: "", details };
}
