// Makes the members of a store take turns. Only the leader plans, so no two stops are decided at once.

import type { ServiceKey } from "../lib/index.ts";
import { serviceKeyOf, type Task } from "../model/state/index.ts";
import { listStorePeers } from "../model/state/volumes/store-members.ts";
import { findAwaitedMember, type MemberFacts } from "../model/state/volumes/store-turns.ts";
import { explainMemberWait } from "./explain/pending.ts";
import type { PlanDraft } from "./plan-draft.ts";

/** Whether a slot's leaving tasks have to wait for another member. If so, the draft says why. */
export function awaitsTurn(
  draft: PlanDraft,
  slot: { readonly leaving: readonly { readonly task: Task }[] },
  nextRevision: number,
): boolean {
  for (const { task } of slot.leaving) {
    const wait = findAwaitedMember(memberFactsOf(draft), task, { nextRevision });
    if (wait === undefined) continue;
    draft.explain(explainMemberWait(task, draft.view.nodeNameOf(task), wait));
    return true;
  }
  return false;
}

/**
 * Whether a service that does not serve depends on a serving member of its own store. That member
 * is not updated until this one serves, so this one must not wait for its update.
 */
export function isAwaitedByPeer(
  draft: PlanDraft,
  key: ServiceKey,
  dependency: ServiceKey,
): boolean {
  const { view } = draft;
  const serves = (service: ServiceKey) =>
    draft.allTasksOf(service).some((task) => task.desired === "running" && view.isReady(task));
  if (serves(key) || !serves(dependency)) return false;
  return listStorePeers(view.state, key).some(({ spec }) => serviceKeyOf(spec) === dependency);
}

/** Reads the whole state, so it is only for a service that has a task to stop. */
export function memberFactsOf(draft: PlanDraft): MemberFacts {
  const { view } = draft;
  return {
    state: view.state,
    tasksOf: (service) => draft.allTasksOf(service),
    statusOf: (task) => view.status(task),
    contactWith: ({ nodeId }) => {
      if (view.node(nodeId) === undefined || view.isDown(nodeId)) return "lost";
      return view.isAlive(nodeId) ? "alive" : "silent";
    },
    hasPassed: (timeMs) => {
      draft.wakeAt(timeMs);
      return view.hasPassed(timeMs);
    },
  };
}
