// Decides whether a member of a store may stop now. Every planned stop asks here.
// See docs/design/scheduling.md#members-of-a-store.

import type { ServiceKey } from "../../../lib/index.ts";
import { startDeadlineMs } from "../../spec/start-deadline.ts";
import {
  activeRolloutSpec,
  type ClusterState,
  compareText,
  type RevisionRecord,
  type Service,
  serviceKeyOf,
} from "../cluster-state.ts";
import { isCompletedReplica, listCompletedSlots } from "../finished-work.ts";
import { isDownStatus, memberStatus, type Observations, statusOf } from "../observations.ts";
import { areRevisionsEquivalent } from "../revision-equivalence.ts";
import { isShuttingDown, isStoppingTasks } from "../scheduling/shutdown.ts";
import { wasStoppedAsFailed } from "../stored-reasons.ts";
import { isFinal, isServing, type Task, type TaskStatus } from "../task.ts";
import { tasksOf } from "../task-indexes.ts";
import { nodeName } from "../task-name.ts";
import { listStorePeers, selectRelatedPeers } from "./store-members.ts";

/** What the rule reads. The scheduler answers from its draft, which has the stops of this pass. */
export type MemberFacts = {
  readonly state: ClusterState;
  tasksOf(service: ServiceKey): readonly Task[];
  statusOf(task: Task): TaskStatus | undefined;
  /** While a node is `silent`, its last report may or may not still hold. */
  contactWith(task: Task): "alive" | "silent" | "lost";
  /** Wall clock, ms. */
  hasPassed(timeMs: number): boolean;
};

/** The member that another one waits for. Only `awaiting_member` ends without an operator. */
export type MemberWait = {
  readonly reason: "awaiting_member" | "member_down" | "member_update_failed";
  readonly member: Service;
  /** The name of its node, if that is lost. */
  readonly lostNode?: string | undefined;
};

export type PlannedStop = {
  /** The revision of the task's successor. By default it is the same. */
  readonly nextRevision?: number;
  /** The tasks that can only stop at the same time, and so do not wait for each other. */
  readonly together?: readonly Task[];
};

/**
 * - `settled`: it has served for its monitor period.
 * - `unsettled`: it serves, but is not proven yet, or may be about to stop.
 * - `returning`: it was stopped on purpose or is starting, and has not failed.
 */
type MemberState = "settled" | "unsettled" | "returning" | "down";

/** A single restart may have an external cause. */
const crashLoopRestarts = 2;

/** Returns the member that a task has to wait for, or undefined if the task may stop now. */
export function findAwaitedMember(
  facts: MemberFacts,
  task: Task,
  { nextRevision = task.revision, together = [] }: PlannedStop = {},
): MemberWait | undefined {
  const service = facts.state.services.get(task.service);
  if (service === undefined || !mayServe(facts, task)) return undefined;
  const peers = listStorePeers(facts.state, task.service).filter(
    (peer) => !hasCompleted(facts, peer),
  );
  const related = selectRelatedPeers(service, peers);
  const failed = related.find((peer) => hasFailedSameUpdate(facts, peer, task, nextRevision));
  if (failed !== undefined) return { reason: "member_update_failed", member: failed };
  const wait = findAwaitedAmong(facts, related, task, together);
  if (wait !== undefined) return wait;

  // The others may be separate databases, so only a wait that ends by itself is worth it.
  const others = peers.filter((peer) => !related.includes(peer));
  const turn = findAwaitedAmong(facts, others, task, together);
  return turn?.reason === "awaiting_member" ? turn : undefined;
}

/** Takes `all` and the task's own service for one store. */
function findAwaitedAmong(
  facts: MemberFacts,
  all: readonly Service[],
  task: Task,
  together: readonly Task[],
): MemberWait | undefined {
  const peers = all
    .filter(({ spec }) => !together.some(({ service }) => service === serviceKeyOf(spec)))
    .map((member) => ({ member, state: classifyMember(facts, member, task) }));
  const down = peers.filter(({ state }) => state === "down");
  const returning = peers.filter(({ state }) => state === "returning");
  // One member that returns is taking its turn. Several are being repaired.
  const missing = down.length + (returning.length > 1 ? returning.length : 0);
  const hasLostMajority = 2 * missing >= all.length + 1;
  if (hasLostMajority) return undefined;

  const busy = peers.find(({ state }) => state === "returning" || state === "unsettled");
  if (busy !== undefined) return { reason: "awaiting_member", member: busy.member };
  // The host goes down either way, and a move is shorter than its reboot.
  if (isShuttingDown(facts.state.nodes.get(task.nodeId))) return undefined;
  const member = down[0]?.member;
  return member && { reason: "member_down", member, lostNode: findLostNode(facts, member) };
}

/** Like {@link findAwaitedMember}, for all tasks under a lock or on a node, stopped ones included. */
export function findAwaitedMemberOfAny(
  facts: MemberFacts,
  tasks: readonly Task[],
): MemberWait | undefined {
  for (const task of tasks.filter(({ desired }) => desired === "running")) {
    const wait = findAwaitedMember(facts, task, { together: tasks });
    if (wait !== undefined) return wait;
  }
  return undefined;
}

/** Continues a sentence that begins with the name of what waits. */
export function describeMemberWait({ reason, member, lostNode }: MemberWait): string {
  const { name } = member.spec;
  const key = serviceKeyOf(member.spec);
  switch (reason) {
    case "awaiting_member":
      return `waits until ${name} serves again, because the members of a store take turns.`;
    case "member_down": {
      const repair =
        member.pauseCause === "failed" ? `Roll it back: skein rollback ${key}` : "Repair it";
      const problem = lostNode
        ? `is on ${lostNode}, which is down. Bring that node back`
        : `is down. ${repair}`;
      return `keeps running, because ${name} is a member of the same store and ${problem}. To go on without it, which may cost the store its majority: skein stop ${key}`;
    }
    case "member_update_failed":
      return `is not updated, because the same update failed on ${name}, a member of the same store. Deploy a fix, or roll back.`;
  }
}

/** The facts as any node sees them. Only the scheduler's answer is serialized with other stops. */
export function observeMembers(input: {
  readonly state: ClusterState;
  readonly observations: Observations;
  readonly now: number;
}): MemberFacts {
  const { state, observations, now } = input;
  return {
    state,
    tasksOf: (service) => tasksOf(state, service),
    statusOf: (task) => statusOf(observations, task),
    contactWith: ({ nodeId }) => {
      const status = memberStatus(observations, nodeId);
      if (status === "alive") return "alive";
      return isDownStatus(status) ? "lost" : "silent";
    },
    hasPassed: (timeMs) => timeMs <= now,
  };
}

/** A task on a silent node counts as serving, or a moment of suspicion would let it stop out of turn. */
function mayServe(facts: MemberFacts, task: Task): boolean {
  const contact = facts.contactWith(task);
  if (contact === "lost" || isStoppingTasks(facts.state.nodes.get(task.nodeId))) return false;
  const status = facts.statusOf(task);
  return status === undefined ? contact === "silent" : isServing(status);
}

/** A service that sets the store up and exits often has the members' image. */
function hasCompleted(facts: MemberFacts, service: Service): boolean {
  const tasks = facts.tasksOf(serviceKeyOf(service.spec)).filter(isCurrent);
  const isDone = (task: Task) =>
    isCompletedReplica(task) || facts.statusOf(task)?.phase === "completed";
  return tasks.length + listCompletedSlots(service).length > 0 && tasks.every(isDone);
}

function classifyMember(facts: MemberFacts, member: Service, waiting: Task): MemberState {
  const tasks = facts.tasksOf(serviceKeyOf(member.spec));
  const current = tasks.filter(isCurrent);
  if (current.length === 0) return wasStoppedOnPurpose(facts, tasks) ? "returning" : "down";
  const states = current.map((task) => classifyTask(facts, member, task, waiting));
  const working = states.filter((state) => state !== "down");
  if (working.length === 0) return "down";
  if (working.every((state) => state === "returning")) return "returning";
  return working.every((state) => state === "settled") ? "settled" : "unsettled";
}

/** This includes a task that the scheduler's draft stops, which has no index yet. */
function isCurrent({ stoppedAtIndex }: Task): boolean {
  return stoppedAtIndex === undefined;
}

function wasStoppedOnPurpose(facts: MemberFacts, stopped: readonly Task[]): boolean {
  const last = stopped.toSorted((a, b) => (a.stoppedAtIndex ?? 0) - (b.stoppedAtIndex ?? 0)).at(-1);
  return last !== undefined && !wasStoppedAsFailed(last) && facts.contactWith(last) !== "lost";
}

function classifyTask(facts: MemberFacts, member: Service, task: Task, waiting: Task): MemberState {
  // The record of a shutdown expires if the node does not return.
  if (isStoppingTasks(facts.state.nodes.get(task.nodeId))) return "returning";
  const contact = facts.contactWith(task);
  if (contact === "lost" || isFailing(facts, task)) return "down";
  if (task.desired === "stopped") return "returning";
  const status = facts.statusOf(task);
  const sinceMs = Math.max(task.createdAtMs, status?.sinceMs ?? 0);
  if (!mayServe(facts, task)) {
    const deadlineMs = sinceMs + startDeadlineMs(member.spec, member.spec.template);
    const isPulling = status?.phase === "preparing";
    return !isPulling && facts.hasPassed(deadlineMs) ? "down" : "returning";
  }
  if (contact === "silent" || shutsDownFirst(facts.state, task, waiting)) return "unsettled";
  // Without a health check, a broken version serves for a moment too.
  return facts.hasPassed(sinceMs + activeRolloutSpec(member).monitorMs) ? "settled" : "unsettled";
}

/** Whether a task does not serve, and is not merely starting. */
function isFailing(facts: MemberFacts, task: Task): boolean {
  const status = facts.statusOf(task);
  if (status === undefined || isServing(status)) return false;
  const { health, isInStartGrace, restarts, interruptions = 0, startFailures = 0 } = status;
  if (isFinal(status) || (health === "unhealthy" && !isInStartGrace)) return true;
  return startFailures > 0 || restarts - interruptions >= crashLoopRestarts;
}

/** Of two nodes that shut down, the one that began first does not wait for the other. */
function shutsDownFirst({ nodes }: ClusterState, task: Task, waiting: Task): boolean {
  const shutdown = nodes.get(task.nodeId)?.shutdown;
  const own = nodes.get(waiting.nodeId)?.shutdown;
  if (shutdown === undefined || own === undefined) return shutdown !== undefined;
  return (shutdown.sinceMs - own.sinceMs || compareText(task.nodeId, waiting.nodeId)) < 0;
}

function findLostNode(facts: MemberFacts, { spec }: Service): string | undefined {
  const tasks = facts.tasksOf(serviceKeyOf(spec));
  const task = tasks.find(({ desired }) => desired === "running") ?? tasks.at(-1);
  const isLost = task !== undefined && facts.contactWith(task) === "lost";
  return isLost ? nodeName(facts.state, task.nodeId) : undefined;
}

/** Whether a peer has failed on the image that a task would get, or in the same deploy or later. */
function hasFailedSameUpdate(
  facts: MemberFacts,
  peer: Service,
  task: Task,
  nextRevision: number,
): boolean {
  const service = facts.state.services.get(task.service);
  if (service === undefined || areRevisionsEquivalent(service, task.revision, nextRevision))
    return false;
  const next = service.revisions?.find(({ revision }) => revision === nextRevision);
  const image = service.templates.get(nextRevision)?.image;
  const changesImage = image !== service.templates.get(task.revision)?.image;
  // A peer that has gone back to the same image did not fail because of it.
  const blamesImage = (revision: number) =>
    peer.templates.get(revision)?.image === image &&
    (revision === peer.revision || peer.spec.template.image !== image);
  return listFailedUpdates(facts, peer).some(
    ({ index, revision }) =>
      index >= (next?.index ?? Infinity) || (changesImage && blamesImage(revision)),
  );
}

/** The failed revisions since a service was last deployed. A new deploy is a new attempt. */
function listFailedUpdates(facts: MemberFacts, service: Service): readonly RevisionRecord[] {
  const { revisions = [], spec } = service;
  const deployed = revisions.findLastIndex(({ cause }) => cause === "submitted");
  const tasks = facts.tasksOf(serviceKeyOf(spec));
  // The scheduler may record the failure only later in this pass, and never with `continue`.
  const isUpdating = tasks.some(({ revision }) => revision !== service.revision);
  const updated = tasks.filter(({ revision }) => revision === service.revision);
  const current = updated.filter(isCurrent);
  const isRetrying =
    updated.some(wasStoppedAsFailed) && !current.some((task) => mayServe(facts, task));
  const failsNow = isUpdating && (isRetrying || current.some((task) => isFailing(facts, task)));
  const attempts = revisions.slice(Math.max(0, deployed));
  return attempts.filter(({ hasFailed, revision }, position) => {
    if (revision === service.revision) return hasFailed || failsNow;
    // It has only gone back with its release, because another service failed.
    const reversal = attempts.slice(position + 1).find(({ cause }) => cause === "failed");
    return hasFailed && reversal?.failedService === undefined;
  });
}
