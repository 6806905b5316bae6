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
 * A record of the audit has the form of an event, so that it is kept, selected and ordered like
 * one: its `reason` is the action, and it has an `asker` and `details`.
 */

/** Those of one accepted entry, the same on every node. None where no person has asked for it. */
export function recordsOf(
  entry: AppliedEntry,
  { timeMs }: { readonly timeMs: number },
): readonly ClusterEvent[] {
  const { command, authority, before, after } = entry;
  const { index } = after;
  if (command.kind === "note_deed") return [recordOfNote(command, { by: "log", index })];
  // A daemon from before the audit says only with which token it was asked.
  const asker: Asker | undefined =
    entry.asker ?? (authority && { node: "", tokenId: authority.tokenId });
  if (asker === undefined) return [];
  return deedsOf({ before, after, command }).map((deed, sequence) =>
    recordOf(fitted(deed), { by: "log", index, sequence, timeMs, asker }),
  );
}

/** Kept by the machine that was asked, and by all once it is agreed: `key` makes them one. */
export function recordOfNote(
  { id, deed, by: asker, nowMs }: DeedCommand,
  place: Pick<ClusterEvent, "by" | "index">,
): ClusterEvent {
  return recordOf(deed, { ...place, sequence: 0, timeMs: nowMs, asker, key: id });
}

/** Within what the log and the journal take. */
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
