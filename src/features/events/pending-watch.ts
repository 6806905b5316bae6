// Emits events for replicas that the scheduler cannot place.

import type { ServiceKey } from "../../lib/index.ts";
import type { PendingReason } from "../../model/reasons/schemas.ts";
import { type EventDraft, serviceObject } from "./event.ts";

/** The part of the scheduler's explanation that events use. */
export type PendingEventSource = PendingReason & {
  readonly service: ServiceKey;
  readonly slot: number;
  /** For a global service, the node that lacks the task. */
  readonly nodeName?: string;
  readonly cause: "unplaceable" | "backing_off" | "waiting_for_stop" | "waiting_for_dependency";
  readonly nodes: readonly { readonly nodeName: string; readonly code: string }[];
  readonly retryAtMs?: number;
};

/**
 * Runs on the leader. Emits one event per service and set of rejection codes, so that further
 * replicas and changing numbers add none.
 */
export class PendingWatch {
  #reported: ReadonlySet<string> = new Set();

  changes(pending: Iterable<PendingEventSource>): readonly EventDraft[] {
    const groups = new Map<string, PendingEventSource[]>();
    for (const replica of pending) {
      const isRoutine = ["awaiting_member", "saving_data", "returning_data"].includes(
        replica.reason,
      );
      if (replica.cause === "waiting_for_stop" || isRoutine) continue;
      const signature = signatureOf(replica);
      const group = groups.get(signature);
      if (group === undefined) groups.set(signature, [replica]);
      else group.push(replica);
    }
    const drafts = [...groups].flatMap(([signature, [first, ...others]]): EventDraft[] => {
      if (first === undefined || this.#reported.has(signature)) return [];
      const more = others.length === 0 ? "" : ` (And ${others.length} more of this service.)`;
      const reason = first.cause === "backing_off" ? "BackingOff" : "Pending";
      const pending = { reason: first.reason, message: first.message, details: first.details };
      return [
        { reason, object: replicaObject(first), message: `${first.message}${more}`, pending },
      ];
    });
    this.#reported = new Set(groups.keys());
    return drafts;
  }
}

function signatureOf({ service, reason, nodes, retryAtMs = 0 }: PendingEventSource): string {
  const refusals = nodes.map(({ nodeName, code }) => `${nodeName}:${code}`).sort();
  return [service, reason, retryAtMs, ...refusals].join(" ");
}

/** A pending task has a name, but no id yet. */
function replicaObject({ service, slot, nodeName }: PendingEventSource): EventDraft["object"] {
  const { namespace, name } = serviceObject(service);
  return { kind: "task", namespace, service: name, name: `${name}.${nodeName ?? slot}` };
}
