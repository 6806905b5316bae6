import { basename } from "node:path/posix";
import type { EventView } from "../../../api/contract/index.ts";
import { formatLocalTime } from "../../../lib/format-time.ts";
import { formatTable } from "../../output/table.ts";
import type { Session } from "../../session/session.ts";
import { noteUnreachableNodes } from "./why-at.ts";

const shownEvents = 5;

/** Fetches the latest events of an object, such as `shop/web` or `node/n1`. */
export async function fetchRecentEvents(
  session: Session,
  object: string,
): Promise<readonly EventView[]> {
  const query = { object, reason: "", limit: shownEvents };
  const { events, unreachable } = await session.client.call("listEvents", {
    query,
    signal: session.signal,
  });
  noteUnreachableNodes(session, unreachable);
  return events;
}

/** Formats the event table that ends the output of `inspect`. */
export function formatRecentEvents(events: readonly EventView[], nowMs: number): string {
  const rows = events.map(({ time, reason, object, message }) => [
    formatLocalTime(time, nowMs),
    reason,
    basename(object),
    message,
  ]);
  return rows.length === 0 ? "" : `\n${formatTable(["TIME", "EVENT", "OBJECT", "MESSAGE"], rows)}`;
}
