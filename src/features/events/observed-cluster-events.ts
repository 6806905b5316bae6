import type { NodeId } from "../../lib/index.ts";
import {
  type ClusterState,
  type LogStatus,
  type MemberStatus,
  nodeName,
} from "../../model/state/index.ts";
import { clusterObject, type EventDraft, nodeObject } from "./event.ts";

/** As gossip shows them. */
export type MemberBelief = { readonly status: MemberStatus; readonly incarnation: number };

const memberReasons = {
  alive: "NodeAlive",
  suspect: "NodeSuspect",
  failed: "NodeFailed",
  left: "NodeLeft",
} as const satisfies Readonly<Record<MemberStatus, EventDraft["reason"]>>;

const memberTexts: Readonly<Record<MemberStatus, string>> = {
  alive: "answers again.",
  suspect: "does not answer; requests go to other replicas where there are any.",
  failed:
    "does not answer for too long: it was given up; with a quorum, its tasks start elsewhere unless it is back within their x-failover.",
  left: "has left: its daemon was stopped.",
};

const upgradeText =
  "does not answer, as an upgrade restarts its daemon. Its tasks stay unless that takes a minute.";

/**
 * Tells of other machines' coming and going, as this node sees it. When nobody answers it is
 * this node that is alone: then nobody else is blamed.
 */
export class MemberWatch {
  readonly #self: NodeId;
  /** Those that were heard of: one that was only admitted has not gone away yet. */
  readonly #heard: Set<NodeId>;
  #told: ReadonlyMap<NodeId, MemberBelief>;
  #isIsolated = false;
  /** A node that has just come suspects all others, until it hears one or gives one up. */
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
          ? { reason: "NodeIsolated", ...about, message: `Nobody answers ${name}.` }
          : { reason: "NodeConnected", ...about, message: `Others answer ${name} again.` },
      );
    }
    if (isIsolated) return drafts;
    for (const [node, belief] of others) {
      const told = this.#told.get(node);
      const isNew = !this.#heard.has(node);
      if (belief.status === "alive") this.#heard.add(node);
      // A new machine is told of when it is admitted.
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

/** Tells who leads and who votes. Voters tell of it, each the same. */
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
      message: `${name} leads since term ${term}.`,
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

/** Tells that this node lost its quorum, or found it again. */
export function quorumEvent(
  hasQuorum: boolean,
  { self, state }: { readonly self: NodeId; readonly state: ClusterState },
): EventDraft {
  const name = nodeName(state, self);
  const about = { object: nodeObject(state, self), node: name };
  return hasQuorum
    ? { reason: "QuorumRegained", ...about, message: `${name} hears of a majority again.` }
    : {
        reason: "QuorumLost",
        ...about,
        message: `${name} hears of no majority of the voters. Containers run, changes wait.`,
      };
}
