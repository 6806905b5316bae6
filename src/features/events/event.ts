// The cluster event type, with its identity, ordering and object references.

import { type NodeId, type ServiceKey, splitServiceKey } from "../../lib/index.ts";
import { truncateTexts } from "../../model/reasons/failure.ts";
import type { PendingReason, TaskFailure } from "../../model/reasons/schemas.ts";
import {
  type Actor,
  type ClusterState,
  compareText,
  nodeName,
  type Task,
  taskName,
} from "../../model/state/index.ts";
import { type EventReason, type EventType, eventReasons } from "./reasons.ts";

/** The subject of an event. `kind` is a string because newer daemons may add kinds. */
export type EventObject = {
  /** `service`, `task`, `release`, `volume`, `node` or `cluster`. */
  readonly kind: string;
  /** `web`, `web.2`, a node name or `cluster`. */
  readonly name: string;
  readonly namespace?: string | undefined;
  /** Set for tasks. */
  readonly service?: string | undefined;
  /** Set for tasks and nodes. */
  readonly id?: string | undefined;
};

/** The structured form of what an event's message quotes. */
type EventCauses = {
  readonly failure?: TaskFailure | undefined;
  readonly pending?: PendingReason | undefined;
};

/** An event before it is given an author, a position and a time. */
export type EventDraft = EventCauses & {
  readonly reason: EventReason;
  readonly object: EventObject;
  /** Truncated to `maxEventMessageLength`. */
  readonly message: string;
  /** The name of the node where it happened, if any. */
  readonly node?: string | undefined;
  readonly revision?: number | undefined;
  /** Deduplicates an event that several nodes observe. */
  readonly key?: string | undefined;
};

/** `log` for events that every node derives from the Raft log, otherwise the observing node. */
export type EventAuthor = "log" | NodeId;

/** An event as it is stored and sent to peers. */
export type ClusterEvent = EventCauses & {
  readonly by: EventAuthor;
  /**
   * The position within the Raft entry, or the observing node's counter, which survives restarts.
   */
  readonly sequence: number;
  /** The index of the Raft entry, or the observing node's applied index. */
  readonly index: number;
  /** Wall-clock time. */
  readonly timeMs: number;
  readonly type: EventType;
  /** One of {@link eventReasons}, or a reason added by a newer daemon. */
  readonly reason: string;
  readonly object: EventObject;
  readonly message: string;
  readonly node?: string | undefined;
  readonly revision?: number | undefined;
  readonly key?: string | undefined;
  /** The actor who submitted the entry, if any. */
  readonly asker?: Actor | undefined;
  /** For audit records: one line per change. */
  readonly details?: readonly string[] | undefined;
};

export const maxEventMessageLength = 1_000;

/** Completes a draft, and truncates its texts. */
export function createEvent(
  { reason, object, message, node, revision, key, failure, pending }: EventDraft,
  origin: Pick<ClusterEvent, "by" | "sequence" | "index" | "timeMs" | "asker">,
): ClusterEvent {
  return {
    ...origin,
    type: eventReasons[reason].type,
    reason,
    object,
    message: message.replace(/\s+/g, " ").trim().slice(0, maxEventMessageLength),
    ...(node === undefined ? {} : { node }),
    ...(revision === undefined ? {} : { revision }),
    ...(key === undefined ? {} : { key }),
    ...(failure && { failure: truncateTexts(failure, maxEventMessageLength) }),
    ...(pending && {
      pending: truncateTexts(pending, maxEventMessageLength),
    }),
  };
}

/** Returns an id that is the same whichever node reports the event. */
export function eventIdOf({ by, sequence, index, key }: ClusterEvent): string {
  return key ?? (by === "log" ? `${index}.${sequence}` : `${by}.${sequence}`);
}

/** Orders by time, then by Raft index. */
export function compareEvents(a: ClusterEvent, b: ClusterEvent): number {
  return (
    a.timeMs - b.timeMs || a.index - b.index || compareText(a.by, b.by) || a.sequence - b.sequence
  );
}

export const clusterObject: EventObject = { kind: "cluster", name: "cluster" };

export function serviceObject(key: ServiceKey): EventObject {
  return { kind: "service", ...splitServiceKey(key) };
}

/** For a removed node, pass the earlier state to get its name. */
export function nodeObject(state: ClusterState, id: NodeId): EventObject {
  return { kind: "node", name: nodeName(state, id), id };
}

/** `web.2`, or `web.n1` for a global service. */
export function taskObject(state: ClusterState, task: Task): EventObject {
  const { namespace, name } = splitServiceKey(task.service);
  return { kind: "task", namespace, service: name, name: taskName(state, task), id: task.id };
}

/** `task/shop/web.2`, `node/n1`, `cluster`. */
export function formatEventObject({ kind, namespace, name }: EventObject): string {
  if (kind === "cluster") return kind;
  return [kind, ...(namespace === undefined ? [] : [namespace]), name].join("/");
}
