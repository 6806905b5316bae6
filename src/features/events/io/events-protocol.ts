// The peer protocol by which a node fetches events from another node's journal.

import { z } from "zod";
import type { Abortable } from "../../../lib/async.ts";
import { CodedError, type NodeId } from "../../../lib/index.ts";
import { type RpcHost, serveStream, streamProtocol } from "../../../transport/index.ts";
import {
  type ClusterEvent,
  type EventSelection,
  matchesEventSelection,
  maxSelectedEvents,
  NewestEvents,
  parseEvent,
} from "../index.ts";
import type { EventJournal } from "./event-journal.ts";

/** Keeps a frame well below the stream's size limit. */
const eventsPerFrame = 200;

const texts = z.array(z.string().max(300)).max(100);
const index = z.int().nonnegative();

const requestSchema = z.object({
  sinceMs: z.number(),
  untilMs: z.number().optional(),
  namespace: z.string().max(300).optional(),
  within: texts.optional(),
  objects: texts,
  reasons: texts,
  types: z.array(z.enum(["Normal", "Warning"])).max(2),
  limit: z.int().min(1).max(maxSelectedEvents),
  /** Selects only observed events with a higher sequence number. */
  sequence: z.int(),
  /** Ranges of Raft indexes whose events the caller lacks. */
  gaps: z.array(z.object({ from: index, to: index })).max(64),
});

const frameSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("events"), events: z.array(z.unknown()).max(eventsPerFrame) }),
  z.object({ kind: z.literal("end"), head: index, isCut: z.boolean() }),
]);

type WireRequest = EventSelection & Pick<z.infer<typeof requestSchema>, "sequence" | "gaps">;
type Frame = z.infer<typeof frameSchema>;

export const eventsProtocol = streamProtocol<WireRequest, Frame>({
  id: "/skein/events/1",
  request: requestSchema,
  response: frameSchema,
  handlerTimeoutMs: 10_000,
  maxConcurrent: 16,
});

type EventsRequest = {
  readonly selection: EventSelection;
  readonly sequence: number;
  readonly sinceMs: number;
  readonly gaps: WireRequest["gaps"];
};

export type PeerEventsResponse = {
  readonly events: readonly ClusterEvent[];
  /** The sequence number of the peer's latest observed event. */
  readonly head: number;
  readonly isCut: boolean;
};

export type FetchEvents = (
  node: NodeId,
  request: EventsRequest,
  options: Abortable,
) => Promise<PeerEventsResponse>;

/** Serves this node's events, and returns the client for those that only another node has. */
export function serveEvents(host: RpcHost, journal: EventJournal): FetchEvents {
  const { self } = host.network;
  const call = serveStream(host, eventsProtocol, async function* (request, { signal }) {
    const head = journal.head.get();
    const newest = new NewestEvents(request.limit);
    const { sequence, gaps } = request;
    const cached = gaps.length === 0 ? journal.observedAfter(sequence) : undefined;
    const isEnough = () => newest.truncateIfFull();
    for await (const event of cached ?? journal.read(request.sinceMs, { isEnough, signal })) {
      const matches = isExpected(event, self, gaps) && matchesEventSelection(event, request);
      if (matches && (event.by === "log" || event.sequence > sequence)) newest.add(event);
    }
    const events = newest.list();
    for (let from = 0; from < events.length; from += eventsPerFrame) {
      yield { kind: "events", events: events.slice(from, from + eventsPerFrame) };
    }
    yield { kind: "end", head, isCut: newest.isCut };
  });

  return async (node, { selection, sequence, sinceMs, gaps }, options) => {
    const request = { ...selection, sinceMs, sequence, gaps: gaps.slice(-64) };
    const events: ClusterEvent[] = [];
    for await (const frame of call(node, request, options)) {
      if (frame.kind === "end") return { events, head: frame.head, isCut: frame.isCut };
      for (const value of frame.events) {
        const event = parseEvent(value);
        // A peer may send only its own observed events, and committed events in the requested gaps.
        if (event !== undefined && isExpected(event, node, gaps)) events.push(event);
      }
      if (events.length > selection.limit) break;
    }
    throw new CodedError("incomplete", `The response from ${node} was incomplete. Try again.`);
  };
}

function isExpected({ by, index: at }: ClusterEvent, node: NodeId, gaps: WireRequest["gaps"]) {
  return by === "log" ? gaps.some(({ from, to }) => at >= from && at <= to) : by === node;
}
