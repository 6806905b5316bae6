import { type NodeId, type ServiceKey, splitServiceKey } from "../../lib/index.ts";
import { truncateTexts } from "../../model/reasons/failure.ts";
import type { PendingReason, TaskFailure } from "../../model/reasons/schemas.ts";
import {
  type Asker,
  type ClusterState,
  compareText,
  nodeName,
  type Task,
  taskName,
} from "../../model/state/index.ts";
import { type EventReason, type EventType, eventReasons } from "./reasons.ts";

/** What an event is about. `kind` is open: a newer daemon may know more of them. */
export type EventObject = {
  /** `service`, `task`, `volume`, `node` or `cluster`. */
  readonly kind: string;
  /** `web`, `web.2`, the name of a node, or of the cluster. */
  readonly name: string;
  readonly namespace?: string | undefined;
  /** Of a task: its service. */
  readonly service?: string | undefined;
  /** Of a task or a node. */
  readonly id?: string | undefined;
};

/** The structured form of what an event's message quotes. */
type EventCauses = {
  readonly failure?: TaskFailure | undefined;
  readonly pending?: PendingReason | undefined;
};

/** What whoever knows of a happening says about it. */
export type EventDraft = EventCauses & {
  readonly reason: EventReason;
  readonly object: EventObject;
  /** A sentence with names and numbers; cut off where it is too long. */
  readonly message: string;
  /** Name of the node where it happened, where that is one. */
  readonly node?: string | undefined;
  readonly revision?: number | undefined;
  /** Of what several nodes see alike: equal for the same happening, so that it is told once. */
  readonly key?: string | undefined;
};

/** Who knows it: the log, so that all nodes tell alike, or the one node that saw it. */
export type EventAuthor = "log" | NodeId;

/** Something that happened, as it is kept and shown. */
export type ClusterEvent = EventCauses & {
  readonly by: EventAuthor;
  /** Of the log: which one of its entry. Of a node: counts up, also over restarts. */
  readonly sequence: number;
  /** Of the entry; of what a node saw: how far it had applied the log. */
  readonly index: number;
  /** Wall clock, ms. */
  readonly timeMs: number;
  readonly type: EventType;
  /** One of {@link eventReasons}, or what a newer daemon has. */
  readonly reason: string;
  readonly object: EventObject;
  readonly message: string;
  readonly node?: string | undefined;
  readonly revision?: number | undefined;
  readonly key?: string | undefined;
  /** Who has asked for the entry that brought it about, where somebody did. */
  readonly asker?: Asker | undefined;
  /** Of a record of the audit: the difference, a line each. */
  readonly details?: readonly string[] | undefined;
};

export const maxEventMessageLength = 1_000;

/** The event that a draft becomes. */
export function eventOf(
  { reason, object, message, node, revision, key, failure, pending }: EventDraft,
  place: Pick<ClusterEvent, "by" | "sequence" | "index" | "timeMs" | "asker">,
): ClusterEvent {
  return {
    ...place,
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

/** The same for the same happening, whoever tells of it. */
export function identityOf({ by, sequence, index, key }: ClusterEvent): string {
  return key ?? (by === "log" ? `${index}.${sequence}` : `${by}.${sequence}`);
}

/** In the order of time, then of the log. */
export function compareEvents(a: ClusterEvent, b: ClusterEvent): number {
  return (
    a.timeMs - b.timeMs || a.index - b.index || compareText(a.by, b.by) || a.sequence - b.sequence
  );
}

export const clusterObject: EventObject = { kind: "cluster", name: "cluster" };

export function serviceObject(key: ServiceKey): EventObject {
  return { kind: "service", ...splitServiceKey(key) };
}

/** Named as in the state, also after the node has gone from it where `before` still knows it. */
export function nodeObject(state: ClusterState, id: NodeId): EventObject {
  return { kind: "node", name: nodeName(state, id), id };
}

/** `web.2`, or `web.n1` where a service runs once on every node. */
export function taskObject(state: ClusterState, task: Task): EventObject {
  const { namespace, name } = splitServiceKey(task.service);
  return { kind: "task", namespace, service: name, name: taskName(state, task), id: task.id };
}

/** `task/shop/web.2`, `node/n1`, `cluster`. */
export function objectText({ kind, namespace, name }: EventObject): string {
  if (kind === "cluster") return kind;
  return [kind, ...(namespace === undefined ? [] : [namespace]), name].join("/");
}
