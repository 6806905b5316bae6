import type { NodeId } from "../lib/index.ts";
import type { Progress } from "./progress.ts";

/** A node's current Raft role, with the state that exists only in that role. */
export type Role = Follower | Candidate | Leader;

export type Follower = { readonly kind: "follower"; leader: NodeId | undefined };

export type Candidate = {
  readonly kind: "pre_candidate" | "candidate";
  readonly votes: Map<NodeId, boolean>;
};

export type Leader = {
  readonly kind: "leader";
  /** Progress of every voter and learner, including this node. */
  readonly members: Map<NodeId, Progress>;
  /** Uncommitted proposals, tracked to limit their total size. */
  readonly uncommitted: { readonly lastIndex: number; readonly bytes: number }[];
  readonly reads: PendingRead[];
  lastReadContext: number;
  /** Whether some member may not have been sent the commit index yet. */
  isAnnouncementDue: boolean;
  transfer: Transfer | undefined;
};

export type PendingRead = {
  readonly context: number;
  /** Undefined until this leader has committed something in its own term. */
  index: number | undefined;
};

export type Transfer = { readonly to: NodeId; elapsedTicks: number };

/** Returns the known leader, which is `self` on the leader. */
export function leaderOf(role: Role, self: NodeId): NodeId | undefined {
  if (role.kind === "leader") return self;
  return role.kind === "follower" ? role.leader : undefined;
}
