// Derives events from the membership, leadership and quorum changes that this node observes.

import type { NodeId } from "../../lib/index.ts";
import {
  type ClusterState,
  type LogStatus,
  type MemberStatus,
  nodeName,
} from "../../model/state/index.ts";
import { clusterObject, type EventDraft, nodeObject } from "./event.ts";

/** A member's state according to gossip. */
export type MemberBelief = { readonly status: MemberStatus; readonly incarnation: number };

const memberReasons = {
  alive: "NodeAlive",
  suspect: "NodeSuspect",
  failed: "NodeFailed",
  left: "NodeLeft",
} as const satisfies Readonly<Record<MemberStatus, EventDraft["reason"]>>;

const memberTexts: Readonly<Record<MemberStatus, string>> = {
  alive: "is reachable again.",
  suspect: "is not responding; requests go to other replicas, if there are any.",
  failed:
    "was marked failed; with a quorum, its tasks are rescheduled unless it returns within their x-failover.",
  left: "has left: its daemon was stopped.",
};

const upgradeText =
  "is not responding while an upgrade restarts its daemon. Its tasks stay unless that takes over a minute.";

/**
 * Emits events for peers' status changes. If no peer responds, it reports this node as isolated
 * instead.
 */
export class MemberWatch {
  readonly #self: NodeId;
  /**
   * Members seen so far. One that was admitted but has not connected yet is not reported as down.
   */
  readonly #heard: Set<NodeId>;
  #told: ReadonlyMap<NodeId, MemberBelief>;
  #isIsolated = false;
  /** A starting node suspects every peer, until it reaches one or marks one failed. */
  #isSettled: boolean;

  constructor(self: NodeId, members: ReadonlyMap<NodeId, MemberBelief>) {
    this.#self = self;
    this.#told = members;
    this.#heard = new Set(members.keys());
    this.#isSettled = this.#knowsOfAnother(members);
  }

  changes(
    members: ReadonlyMap<NodeId, MemberBelief>,
    state: ClusterState,
    isUpgrading?: (node: NodeId) => boolean,
  ): readonly EventDraft[] {
    const others = [...members].filter(([node]) => node !== this.#self && state.nodes.has(node));
    this.#isSettled ||= this.#knowsOfAnother(members);
    const isIsolated =
      this.#isSettled && others.length > 1 && others.every(([, { status }]) => status !== "alive");
    const drafts: EventDraft[] = [];
    if (isIsolated !== this.#isIsolated) {
      this.#isIsolated = isIsolated;
      const name = nodeName(state, this.#self);
      const about = { object: nodeObject(state, this.#self), node: name };
      drafts.push(
        isIsolated
          ? { reason: "NodeIsolated", ...about, message: `${name} cannot reach any other node.` }
          : { reason: "NodeConnected", ...about, message: `${name} can reach other nodes again.` },
      );
    }
    if (isIsolated) return drafts;
    for (const [node, belief] of others) {
      const told = this.#told.get(node);
      const isNew = !this.#heard.has(node);
      if (belief.status === "alive") this.#heard.add(node);
      // A new node already gets an event on admission.
      if (isNew || told === undefined || told.status === belief.status) continue;
      const name = nodeName(state, node);
      const isInTurn = belief.status !== "alive" && isUpgrading?.(node);
      const message = `${name} ${isInTurn ? upgradeText : memberTexts[belief.status]}`;
      const reason = memberReasons[belief.status];
      const key = `${reason}/${node}/${belief.incarnation}`;
      drafts.push({ reason, object: nodeObject(state, node), node: name, message, key });
    }
    this.#told = members;
    return drafts;
  }

  #knowsOfAnother(members: ReadonlyMap<NodeId, MemberBelief>): boolean {
    return members
      .entries()
      .some(([node, { status }]) => node !== this.#self && status !== "suspect");
  }
}

type LogView = Pick<LogStatus, "leader" | "term" | "voters">;

/** Returns events for leader and voter changes. Every voter emits them, with the same key. */
export function logStatusEvents(
  before: LogView,
  after: LogView,
  { self, state }: { readonly self: NodeId; readonly state: ClusterState },
): readonly EventDraft[] {
  const drafts: EventDraft[] = [];
  const { leader, term, voters } = after;
  const isTeller = voters.includes(self) || before.voters.includes(self);
  if (!isTeller) return drafts;
  if (leader !== undefined && (leader !== before.leader || term !== before.term)) {
    const name = nodeName(state, leader);
    drafts.push({
      reason: "LeaderChanged",
      object: clusterObject,
      node: name,
      message: `${name} is the leader for term ${term}.`,
      key: `LeaderChanged/${term}`,
    });
  }
  const set = [...voters].sort().join(",");
  if (set !== [...before.voters].sort().join(",") && before.voters.length > 0) {
    const names = voters.map((node) => nodeName(state, node)).sort();
    const message = `Voters are now ${names.join(", ")}.`;
    const key = `VotersChanged/${term}/${set}`;
    drafts.push({ reason: "VotersChanged", object: clusterObject, message, key });
  }
  return drafts;
}

/** Returns the event for this node losing or regaining the quorum. */
export function quorumEvent(
  hasQuorum: boolean,
  { self, state }: { readonly self: NodeId; readonly state: ClusterState },
): EventDraft {
  const name = nodeName(state, self);
  const about = { object: nodeObject(state, self), node: name };
  return hasQuorum
    ? { reason: "QuorumRegained", ...about, message: `${name} has regained the quorum.` }
    : {
        reason: "QuorumLost",
        ...about,
        message: `${name} has lost the quorum. Containers keep running, but changes are blocked.`,
      };
}
