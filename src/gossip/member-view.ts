// Derives the member list that other components read from the member table.

import type { Clock, NodeId } from "../lib/index.ts";
import type { MemberEntry, MemberStatus } from "./member-table.ts";

export type KnownMember = {
  readonly status: MemberStatus;
  readonly sinceMs: number;
  /** The incarnation that the status refers to. It increases with restarts and refutations. */
  readonly incarnation: number;
  /** Set on a failed member whose host refused connections, so its daemon is not running. */
  readonly isGone?: boolean | undefined;
};

export type MemberChange = {
  readonly member: NodeId;
  readonly status: MemberStatus;
  readonly was: MemberStatus | undefined;
};

/** One instant on both clocks. `atMs` is monotonic. */
type Timestamp = { readonly atMs: number; readonly wallMs: number };

/** The public view of the member table, with wall-clock times. */
export class MemberView {
  readonly #self: NodeId;
  readonly #clock: Clock;
  /** When each member's status began. */
  #since: ReadonlyMap<NodeId, Timestamp> = new Map();
  /** When this node lost contact with all members. */
  #isolatedSince: Timestamp | undefined;
  #members: ReadonlyMap<NodeId, KnownMember> = new Map();

  constructor(self: NodeId, clock: Clock) {
    this.#self = self;
    this.#clock = clock;
  }

  /** Keeps its identity while nothing changes. */
  get members(): ReadonlyMap<NodeId, KnownMember> {
    return this.#members;
  }

  /** Updates the view and returns the members whose status changed. */
  update(entries: readonly MemberEntry[], isIsolated: boolean): readonly MemberChange[] {
    const since = new Map(entries.map((entry) => [entry.nodeId, this.#toTimestamp(entry)]));
    this.#since = since;
    const isolatedSince = isIsolated ? (this.#isolatedSince ?? this.#now()) : undefined;
    this.#isolatedSince = isolatedSince;
    const members = new Map(
      entries.map(({ nodeId, status, incarnation, sinceMs: atMs, isGone }) => {
        // An isolated node shows its peers as suspect locally, so that it routes no requests to
        // them.
        const isUnreachable = isIsolated && status === "alive" && nodeId !== this.#self;
        const own = since.get(nodeId) ?? { atMs, wallMs: atMs };
        const isLater = isUnreachable && isolatedSince !== undefined && isolatedSince.atMs > atMs;
        const sinceMs = isLater ? isolatedSince.wallMs : own.wallMs;
        const visibleStatus = isUnreachable ? "suspect" : status;
        const gone = isGone && visibleStatus === "failed" ? { isGone } : {};
        return [nodeId, { status: visibleStatus, sinceMs, incarnation, ...gone }] as const;
      }),
    );
    const before = this.#members;
    if (isSameView(before, members)) return [];
    this.#members = members;
    return [...members]
      .map(([member, { status }]) => ({ member, status, was: before.get(member)?.status }))
      .filter(({ status, was }) => status !== was);
  }

  #now(): Timestamp {
    return { atMs: this.#clock.monotonic(), wallMs: Math.round(this.#clock.now()) };
  }

  /** Converts once per status change, because the wall clock may jump later. */
  #toTimestamp(entry: MemberEntry): Timestamp {
    const known = this.#since.get(entry.nodeId);
    if (known?.atMs === entry.sinceMs) return known;
    const wallMs = Math.round(this.#clock.now() - (this.#clock.monotonic() - entry.sinceMs));
    return { atMs: entry.sinceMs, wallMs };
  }
}

function isSameView(
  before: ReadonlyMap<NodeId, KnownMember>,
  after: ReadonlyMap<NodeId, KnownMember>,
): boolean {
  if (after.size !== before.size) return false;
  return [...after].every(([node, { status, sinceMs, incarnation }]) => {
    const known = before.get(node);
    const isSameStatus = known?.status === status && known.sinceMs === sinceMs;
    return isSameStatus && known.incarnation === incarnation;
  });
}
