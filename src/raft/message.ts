import type { NodeId } from "../lib/index.ts";
import type { Entry, EntryId, SnapshotMeta } from "./log-storage.ts";

/** The messages of the Raft protocol. `term` is the sender's unless noted. */
export type Message =
  | PreVoteRequest
  | PreVoteResponse
  | VoteRequest
  | VoteResponse
  | AppendRequest
  | AppendAccepted
  | AppendRejected
  | Heartbeat
  | HeartbeatResponse
  | SnapshotRequest
  | TimeoutNow;

/** Checks whether an election could be won, without raising any term (dissertation §9.6). */
export type PreVoteRequest = {
  readonly kind: "pre_vote_request";
  /** The term of the election that would follow: one above the sender's. */
  readonly term: number;
  readonly lastEntry: EntryId;
};

export type PreVoteResponse = {
  readonly kind: "pre_vote_response";
  /** The requested term if granted, otherwise the sender's. */
  readonly term: number;
  readonly isGranted: boolean;
};

/** RequestVote (paper §5.2). */
export type VoteRequest = {
  readonly kind: "vote_request";
  readonly term: number;
  readonly lastEntry: EntryId;
  /** The leader requested this election, so its lease does not apply. */
  readonly isTransfer: boolean;
};

export type VoteResponse = {
  readonly kind: "vote_response";
  readonly term: number;
  readonly isGranted: boolean;
};

/** AppendEntries (paper §5.3). Entries follow `previous` without a gap. */
export type AppendRequest = {
  readonly kind: "append_request";
  readonly term: number;
  readonly previous: EntryId;
  readonly entries: readonly Entry[];
  readonly commitIndex: number;
};

export type AppendAccepted = {
  readonly kind: "append_accepted";
  readonly term: number;
  /** The logs match durably up to this index. */
  readonly matchIndex: number;
};

export type AppendRejected = {
  readonly kind: "append_rejected";
  readonly term: number;
  /** The index of the `previous` that did not match. */
  readonly rejectedIndex: number;
  /** The last entry that could match, so that the leader can skip whole terms (paper §5.3, end). */
  readonly hint: EntryId;
};

export type Heartbeat = {
  readonly kind: "heartbeat";
  readonly term: number;
  /** Never above what the receiver has acknowledged. */
  readonly commitIndex: number;
  /** The newest read round; 0 when there is none. */
  readonly readContext: number;
};

export type HeartbeatResponse = {
  readonly kind: "heartbeat_response";
  readonly term: number;
  readonly readContext: number;
};

/** InstallSnapshot (paper §7). On the wire it becomes a {@link SnapshotOffer} and data chunks. */
export type SnapshotRequest = {
  readonly kind: "snapshot_request";
  readonly term: number;
  readonly meta: SnapshotMeta;
  readonly data: Uint8Array;
};

/** Makes the receiver campaign immediately, to transfer leadership (dissertation §3.10). */
export type TimeoutNow = { readonly kind: "timeout_now"; readonly term: number };

/** Announces a snapshot, which the receiver then fetches from the leader in chunks. */
export type SnapshotOffer = {
  readonly kind: "snapshot_offer";
  readonly term: number;
  readonly meta: SnapshotMeta;
  /** Size of the snapshot's data. */
  readonly bytes: number;
};

/** Requests a read index from the leader: one that covers everything committed so far. */
export type ReadRequest = {
  readonly kind: "read_request";
  /** Round id, echoed in the response. */
  readonly round: string;
};

export type ReadResponse = {
  readonly kind: "read_answer";
  readonly round: string;
  /** Null if the sender is not the leader or has too many pending reads. */
  readonly index: number | null;
};

/** Proposals for the leader. It has no response: the sender sees them in the log. */
type ForwardedProposals = {
  readonly kind: "propose";
  readonly proposals: readonly Uint8Array[];
};

/** All messages on the wire: those of the core and those between runners. */
export type PeerMessage =
  | Exclude<Message, SnapshotRequest>
  | SnapshotOffer
  | ForwardedProposals
  | ReadRequest
  | ReadResponse;

export type Outgoing = { readonly to: NodeId; readonly message: Message };
