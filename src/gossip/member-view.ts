// Derives the member list that other components read from the member table.

import type { Clock, NodeId } from "../lib/index.ts";
import { diffMaps, editMap } from "../lib/persistent-map.ts";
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
  readonly #since = new Map<NodeId, Timestamp>();
  #entries: ReadonlyMap<NodeId, MemberEntry> = new Map();
  /** When this node lost contact with all members. */
  #isolatedSince: Timestamp | undefined;
  #members: ReadonlyMap<NodeId, KnownMember> = new Map();

  constructor(self: NodeId, clock: Clock) {
    this.#self = self;
    this.#clock = clock;
  }

  /** The map and each member keep their identity while they do not change. */
  get members(): ReadonlyMap<NodeId, KnownMember> {
    return this.#members;
  }

  /** Updates the view and returns the members whose status changed. */
  update(entries: ReadonlyMap<NodeId, MemberEntry>, isIsolated: boolean): readonly MemberChange[] {
    const changed = diffMaps(this.#entries, entries).map(({ key }) => key);
    this.#entries = entries;
    if (isIsolated !== (this.#isolatedSince !== undefined)) {
      this.#isolatedSince = isIsolated ? this.#now() : undefined;
      changed.push(...entries.keys());
    }
    const members = editMap(this.#members);
    const changes: MemberChange[] = [];
    for (const member of changed) {
      const entry = entries.get(member);
      if (entry === undefined) {
        members.delete(member);
        this.#since.delete(member);
        continue;
      }
      const [before, after] = [members.get(member), this.#toMember(entry)];
      if (!isSameMember(before, after)) members.set(member, after);
      const was = before?.status;
      if (after.status !== was) changes.push({ member, status: after.status, was });
    }
    this.#members = members.finish();
    return changes;
  }

  #toMember(entry: MemberEntry): KnownMember {
    const { nodeId, status, incarnation, isGone } = entry;
    const since = this.#toTimestamp(entry);
    this.#since.set(nodeId, since);
    const isolated = this.#isolatedSince;
    // An isolated node shows its peers as suspect locally, so that it routes no requests to them.
    if (isolated !== undefined && status === "alive" && nodeId !== this.#self) {
      const { wallMs } = isolated.atMs > since.atMs ? isolated : since;
      return { status: "suspect", sinceMs: wallMs, incarnation };
    }
    const gone = isGone && status === "failed" ? { isGone } : {};
    return { status, sinceMs: since.wallMs, incarnation, ...gone };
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

function isSameMember(a: KnownMember | undefined, b: KnownMember): boolean {
  return a?.status === b.status && a.sinceMs === b.sinceMs && a.incarnation === b.incarnation;
}
