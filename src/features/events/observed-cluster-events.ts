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
export type ObservedMember = { readonly status: MemberStatus; readonly incarnation: number };

const memberReasons = {
  alive: "NodeAlive",
  suspect: "NodeSuspect",
  failed: "NodeFailed",
  left: "NodeLeft",
} as const satisfies Readonly<Record<MemberStatus, EventDraft["reason"]>>;

const memberTexts: Readonly<Record<MemberStatus, string>> = {
  alive: "is reachable again.",
  suspect:
    "is not responding; requests go to other replicas, if there are any. If this continues, check its daemon and network.",
  failed:
    "was marked failed; with a quorum, its tasks are rescheduled unless it returns within their x-failover. Check its daemon and network.",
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
  readonly #seen: Set<NodeId>;
  #reported: ReadonlyMap<NodeId, ObservedMember>;
  #isIsolated = false;
  /** A starting node suspects every peer, until it reaches one or marks one failed. */
  #isSettled: boolean;

  constructor(self: NodeId, members: ReadonlyMap<NodeId, ObservedMember>) {
    this.#self = self;
    this.#reported = members;
    this.#seen = new Set(members.keys());
    this.#isSettled = this.#hasSettledPeer(members);
  }

  changes(
    members: ReadonlyMap<NodeId, ObservedMember>,
    state: ClusterState,
    isUpgrading?: (node: NodeId) => boolean,
  ): readonly EventDraft[] {
    const others = [...members].filter(([node]) => node !== this.#self && state.nodes.has(node));
    this.#isSettled ||= this.#hasSettledPeer(members);
    const isIsolated =
      this.#isSettled && others.length > 1 && others.every(([, { status }]) => status !== "alive");
    const drafts: EventDraft[] = [];
    if (isIsolated !== this.#isIsolated) {
      this.#isIsolated = isIsolated;
      const name = nodeName(state, this.#self);
      const subject = { object: nodeObject(state, this.#self), node: name };
      drafts.push(
        isIsolated
          ? {
              reason: "NodeIsolated",
              ...subject,
              message: `${name} cannot reach any other node. Check its network and firewall.`,
            }
          : {
              reason: "NodeConnected",
              ...subject,
              message: `${name} can reach other nodes again.`,
            },
      );
    }
    if (isIsolated) return drafts;
    for (const [node, member] of others) {
      const reported = this.#reported.get(node);
      const isNew = !this.#seen.has(node);
      if (member.status === "alive") this.#seen.add(node);
      // A new node already gets an event on admission.
      if (isNew || reported === undefined || reported.status === member.status) continue;
      // A starting node suspects each member, at incarnation 0, until it first hears of it.
      const wasUnseen = reported.status === "suspect" && reported.incarnation === 0;
      if (wasUnseen && member.status === "alive") continue;
      const name = nodeName(state, node);
      const isRestarting = member.status !== "alive" && isUpgrading?.(node);
      const message = `${name} ${isRestarting ? upgradeText : memberTexts[member.status]}`;
      const reason = memberReasons[member.status];
      const key = `${reason}/${node}/${member.incarnation}`;
      drafts.push({ reason, object: nodeObject(state, node), node: name, message, key });
    }
    this.#reported = members;
    return drafts;
  }

  #hasSettledPeer(members: ReadonlyMap<NodeId, ObservedMember>): boolean {
    return members
      .entries()
      .some(([node, { status }]) => node !== this.#self && status !== "suspect");
  }
}

type RaftView = Pick<LogStatus, "leader" | "term" | "voters">;

/** Returns events for leader and voter changes. Every voter emits them, with the same key. */
export function raftStatusEvents(
  before: RaftView,
  after: RaftView,
  { self, state }: { readonly self: NodeId; readonly state: ClusterState },
): readonly EventDraft[] {
  const drafts: EventDraft[] = [];
  const { leader, term, voters } = after;
  const isVoter = voters.includes(self) || before.voters.includes(self);
  if (!isVoter) return drafts;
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
  const subject = { object: nodeObject(state, self), node: name };
  return hasQuorum
    ? { reason: "QuorumRegained", ...subject, message: `${name} has regained the quorum.` }
    : {
        reason: "QuorumLost",
        ...subject,
        message: `${name} has lost the quorum. Containers keep running unless they are fenced, but changes are blocked. See: skein status`,
      };
}
