// Implements `skein events`, which lists or follows cluster events.

import type { EventsView, EventView } from "../../../api/contract/index.ts";
import { findEventRemedy } from "../../../features/events/reasons.ts";
import { formatActor } from "../../../lib/format-actor.ts";
import { formatLocalTime } from "../../../lib/format-time.ts";
import { parseTimeFlag } from "../../output/parse-time.ts";
import { formatTable } from "../../output/table.ts";
import { CliError } from "../../session/cli-error.ts";
import { exitCode } from "../../session/exit-code.ts";
import { qualifyEventObject } from "../../session/qualify-names.ts";
import { type Session, show } from "../../session/session.ts";
import { noteUnreachableNodes } from "./why-at.ts";

type EventsOptions = {
  readonly follow?: boolean;
  readonly since?: string;
  readonly reason?: readonly string[];
  readonly type?: string;
  readonly tail?: string;
  readonly allNamespaces?: boolean;
};

/** The API's limit per request. */
const maxTail = 10_000;
const defaultTail = 1_000;
const headings = ["TIME", "TYPE", "REASON", "OBJECT", "NODE", "MESSAGE"];

/** `skein events [-f] [OBJECT...]` */
export async function events(
  session: Session,
  objects: readonly string[],
  options: EventsOptions,
): Promise<void> {
  const { signal, client } = session;
  const resolved = options.allNamespaces
    ? objects
    : await Promise.all(objects.map((text) => qualifyEventObject(session, text)));
  const query = buildQuery(session, resolved, options);
  const notedReasons = new Set<string>();
  if (!options.follow) {
    const view = await client.call("listEvents", { query, signal });
    show(session, view.events, (all) => new EventTable(session.now()).format(all));
    noteRemedies(session, view, notedReasons);
    noteOmissions(session, view);
    return;
  }
  const shown = new EventTable(session.now());
  try {
    for await (const view of client.stream("watchEvents", { query, signal })) {
      session.print(
        session.output === "json"
          ? view.events.map((event) => `${JSON.stringify(event)}\n`).join("")
          : shown.format(view.events),
      );
      noteRemedies(session, view, notedReasons);
      noteOmissions(session, view);
      await session.drain?.();
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  }
  // Ctrl-C is the normal way to end, so print nothing.
  if (signal.aborted) session.setExitCode(exitCode.interrupted);
  // A followed stream ends only when the daemon stops.
  else {
    throw new CliError("unreachable", "The daemon is shutting down. Connect to another node.");
  }
}

function buildQuery(session: Session, objects: readonly string[], options: EventsOptions) {
  const { since, reason = [], type, tail, allNamespaces } = options;
  const typeIndex = [undefined, "normal", "warning"].indexOf(type?.toLowerCase());
  if (typeIndex < 0) throw new CliError("usage", `--type takes Normal or Warning, not "${type}"`);
  const limit = tail === undefined ? defaultTail : Number(tail);
  if (!(Number.isInteger(limit) && limit >= 1 && limit <= maxTail)) {
    throw new CliError("usage", `--tail takes a whole number from 1 to ${maxTail}, not "${tail}"`);
  }
  const namespace = allNamespaces ? undefined : session.namespace;
  return {
    object: objects.join(","),
    reason: reason.join(","),
    ...(namespace === undefined ? {} : { namespace }),
    ...(typeIndex === 0
      ? {}
      : { type: typeIndex === 1 ? ("Normal" as const) : ("Warning" as const) }),
    limit,
    ...(since === undefined
      ? {}
      : { since: new Date(parseTimeFlag("--since", since, session.now())).toISOString() }),
  };
}

/** Prints each reason's remedy once. `noted` holds the reasons of earlier batches. */
function noteRemedies(session: Session, view: EventsView, noted: Set<string>): void {
  if (session.output === "json") return;
  for (const { reason } of view.events) {
    const remedy = findEventRemedy(reason);
    if (remedy === undefined || noted.has(reason)) continue;
    noted.add(reason);
    session.note(`${reason}: ${remedy}\n`);
  }
}

function noteOmissions(session: Session, { unreachable, isCut }: EventsView): void {
  if (isCut) session.note("older events are omitted; see --since, --tail and OBJECT\n");
  noteUnreachableNodes(session, unreachable);
}

/** Formats batches of events as one table. Columns never shrink between batches. */
class EventTable {
  readonly #nowMs: number;
  #widths: readonly number[] = headings.map(() => 0);
  #isFirst = true;

  constructor(nowMs: number) {
    this.#nowMs = nowMs;
  }

  format(events: readonly EventView[]): string {
    const rows = events.map((event) => [
      formatLocalTime(event.time, this.#nowMs),
      event.type,
      event.reason,
      event.object,
      event.node ?? "-",
      event.by?.tokenId || event.by?.source
        ? `${event.message} By ${formatActor(event.by)}.`
        : event.message,
    ]);
    this.#widths = headings.map((heading, column) =>
      Math.max(
        this.#widths[column] ?? 0,
        heading.length,
        ...rows.map((row) => row[column]?.length ?? 0),
      ),
    );
    const last = headings.length - 1;
    const padded = [headings, ...rows].map((row) =>
      row.map((cell, column) => (column === last ? cell : cell.padEnd(this.#widths[column] ?? 0))),
    );
    const [first = [], ...others] = padded;
    const lines = formatTable(first, others).split("\n");
    const shown = this.#isFirst ? lines : lines.slice(1);
    this.#isFirst = false;
    return shown.join("\n");
  }
}
