import { basename } from "node:path/posix";
import type { EventView, PastTaskView, PastView } from "../../../api/contract/index.ts";
import { formatLocalTime } from "../../../lib/format-time.ts";
import { parseAtFlag } from "../../output/parse-time.ts";
import { formatAge } from "../../output/table.ts";
import { qualifyEventObject } from "../../session/qualify-names.ts";
import { type Session, show } from "../../session/session.ts";

/** `skein why NAME[.SLOT] --at TIME`: reconstructs a past state from the event history. */
export async function whyAt(session: Session, name: string, at: string): Promise<void> {
  const atMs = parseAtFlag(at, session.now());
  // `NAMESPACE/NAME` overrides `-n` and SKEIN_NAMESPACE.
  const namespace = name.includes("/") ? undefined : session.namespace;
  const view = await session.client.call("whyThen", {
    query: {
      object: await qualifyEventObject(session, name),
      at: new Date(atMs).toISOString(),
      ...(namespace === undefined ? {} : { namespace }),
    },
    signal: session.signal,
  });
  show(session, view, (past) => formatPast(past, session.now()));
  noteUnreachableNodes(session, view.unreachable);
}

/** Reports on stderr the nodes whose events are missing from the output. */
export function noteUnreachableNodes(session: Session, unreachable: readonly string[]): void {
  if (unreachable.length === 0) return;
  session.note(`events are missing from unreachable nodes: ${unreachable.join(", ")}\n`);
}

function formatPast(view: PastView, nowMs: number): string {
  const since = view.keptSince === null ? "none" : formatLocalTime(view.keptSince, nowMs);
  const head = `${view.object} at ${formatLocalTime(view.at, nowMs)}  (history since ${since})\n`;
  return [
    head,
    ...formatEventLines(view.service, nowMs),
    ...view.tasks.map((task) => formatTask(task, view, nowMs)),
    ...view.pending.map((event) => {
      const waited = formatAge(event.time, Date.parse(view.at));
      return `${basename(event.object)}  ${event.reason} for ${waited}\n  ${event.message}\n`;
    }),
  ].join("");
}

function formatTask(task: PastTaskView, { at }: PastView, nowMs: number): string {
  const revision = task.revision === null ? "" : `revision ${task.revision}, `;
  const since = `placed ${formatAge(task.placedAt, Date.parse(at))} before`;
  const head = `${task.name}  ${task.state} on ${task.node}, ${since}  (${revision}log index ${task.index})\n`;
  return [head, ...formatEventLines(task.events, nowMs)].join("");
}

/** Formats one line per event. */
export function formatEventLines(events: readonly EventView[], nowMs: number): readonly string[] {
  const width = Math.max(0, ...events.map(({ reason }) => reason.length));
  return events.map((event) => {
    const index = event.isAgreed ? `  (log index ${event.index})` : "";
    const time = formatLocalTime(event.time, nowMs);
    return `  ${time}  ${event.reason.padEnd(width)}  ${event.message}${index}\n`;
  });
}
