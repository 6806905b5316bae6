// The SWIM membership table: claims, incarnations, suspicion timeouts and refutation.

import type { NodeId } from "../lib/index.ts";
import { editMap } from "../lib/persistent-map.ts";
import { maxSlowdown } from "./slowdown.ts";
import { countWatchers } from "./watch-ring.ts";

/** SWIM member states. Only the member itself announces `left`. */
export type MemberStatus = "alive" | "suspect" | "failed" | "left";

/** A statement about a member's status. Only the member itself raises its incarnation. */
export type Claim = {
  readonly nodeId: NodeId;
  readonly status: MemberStatus;
  readonly incarnation: number;
  /** Set on a failed member whose host refused connections, so its process has exited. */
  readonly isGone?: boolean | undefined;
  /** Set if the member or its accuser is slow. It extends the timeout of a suspicion. */
  readonly slowdown?: number | undefined;
};

/** Strips an entry to the fields that are sent to peers. */
export function toClaim({ nodeId, status, incarnation, isGone, slowdown }: Claim): Claim {
  const claim = { nodeId, status, incarnation };
  if (status !== "failed") return claim;
  return { ...claim, ...(isGone && { isGone }), ...(slowdown !== undefined && { slowdown }) };
}

export type MemberEntry = Claim & {
  /** Monotonic time at which this node adopted the current status. */
  readonly sinceMs: number;
  /** Members that suspect it first-hand. */
  readonly suspectedBy: ReadonlySet<NodeId>;
  /** Whether its host refused every probe, so its process has exited. */
  readonly isGone: boolean;
};

/** Whether a member is suspect only because nothing has been heard of it. Incarnations start at 1. */
export function isUnseen({ status, incarnation }: Claim): boolean {
  return status === "suspect" && incarnation === 0;
}

/** Limits of the suspicion timeout. */
export type SuspicionBounds = {
  readonly minMs: number;
  readonly maxMs: number;
  readonly goneMs: number;
  /** Expires only suspicions of members with {@link MemberEntry.isGone}. */
  readonly isGoneOnly?: boolean;
  /** This node's own slowdown, since a refutation may be among the messages that it has not read. */
  readonly slowdown?: number;
};

/** At equal incarnations the worse status wins. A healthy member refutes with a higher one. */
const precedence: Readonly<Record<MemberStatus, number>> = {
  alive: 0,
  suspect: 1,
  failed: 2,
  left: 3,
};

/** Whether `claim` overrides the known one (SWIM §4.2, with `left` ranked highest). */
export function supersedes(claim: Claim, known: Claim | undefined): boolean {
  if (known === undefined) return true;
  if (claim.incarnation !== known.incarnation) return claim.incarnation > known.incarnation;
  return precedence[claim.status] > precedence[known.status];
}

/**
 * Maximum by which a third party may raise a member's incarnation or epoch at once. A false claim
 * near the integer limit could never be refuted.
 */
const maxIncarnationJump = 2 ** 20;

/** Whether an incarnation reported by `from` is plausible. A member may report any for itself. */
export function isPlausible(
  assertion: {
    readonly about: NodeId;
    readonly from: NodeId | undefined;
    readonly incarnation: number;
  },
  knownIncarnation: number,
): boolean {
  return (
    assertion.about === assertion.from ||
    assertion.incarnation - knownIncarnation <= maxIncarnationJump
  );
}

/** Keeps the winning claim for each member, so that a list triggers at most one refutation. */
export function selectWinningClaims(claims: readonly Claim[]): readonly Claim[] {
  const winners = new Map<NodeId, Claim>();
  for (const claim of claims) {
    if (supersedes(claim, winners.get(claim.nodeId))) winners.set(claim.nodeId, claim);
  }
  return [...winners.values()];
}

const expectedConfirmations = 2;

/**
 * Returns the suspicion timeout. Each independent confirmation shortens it, from `maxMs` down to
 * `minMs` at `expected` confirmations (Lifeguard §IV-B).
 */
export function suspicionTimeoutMs(
  confirmations: number,
  { minMs, maxMs }: Pick<SuspicionBounds, "minMs" | "maxMs">,
  expected = expectedConfirmations,
): number {
  if (expected <= 0) return minMs;
  const share = Math.min(1, Math.log(Math.max(0, confirmations) + 1) / Math.log(expected + 1));
  return Math.max(minMs, maxMs - (maxMs - minMs) * share);
}

/** This node's view of every member's status. Pure: the caller passes in the time. */
export class MemberTable {
  readonly self: NodeId;
  #incarnation: number;
  readonly #entries = editMap(new Map<NodeId, MemberEntry>());
  readonly #saveIncarnation: (value: number) => void;
  #admitted: ReadonlySet<NodeId> | undefined;
  readonly #lists = new WeakMap<object, readonly MemberEntry[]>();

  constructor(options: {
    readonly self: NodeId;
    readonly incarnation: number;
    readonly nowMs: number;
    readonly saveIncarnation: (value: number) => void;
  }) {
    this.self = options.self;
    this.#incarnation = options.incarnation;
    this.#saveIncarnation = options.saveIncarnation;
    this.#put(this.#ownClaim("alive"), options.nowMs);
  }

  get incarnation(): number {
    return this.#incarnation;
  }

  /** The list keeps its identity until the next change. */
  entries(): readonly MemberEntry[] {
    const { byNode } = this;
    return this.#lists.getOrInsertComputed(byNode, () => [...byNode.values()]);
  }

  get(node: NodeId): MemberEntry | undefined {
    return this.#entries.get(node);
  }

  /** An immutable snapshot, which keeps its identity until the next change. */
  get byNode(): ReadonlyMap<NodeId, MemberEntry> {
    return this.#entries.finish();
  }

  /**
   * Forgets members that are no longer admitted and ignores later claims about them, so the set
   * acts as their tombstone.
   */
  keepOnly(admitted: ReadonlySet<NodeId>): boolean {
    this.#admitted = admitted;
    const before = this.byNode;
    for (const node of before.keys()) if (!this.#isAdmitted(node)) this.#entries.delete(node);
    return this.byNode !== before;
  }

  /**
   * Clears suspicions raised only by removed members. The suspect may have learned of the removal
   * first, ignored their claims, and so never refuted them.
   */
  clearOrphanedSuspicions(nowMs: number): void {
    for (const { suspectedBy, ...claim } of this.entries()) {
      const accusers = [...suspectedBy];
      if (accusers.length === 0 || accusers.some((node) => this.#isAdmitted(node))) continue;
      this.#put({ ...toClaim(claim), status: "alive" }, nowMs);
    }
  }

  #isAdmitted(node: NodeId): boolean {
    return node === this.self || this.#admitted === undefined || this.#admitted.has(node);
  }

  /**
   * Applies a claim and returns the claim to broadcast: the same one if it is new, or a refutation
   * if it is a false claim about this node.
   */
  applyClaim(claim: Claim, nowMs: number): Claim | undefined {
    if (claim.nodeId === this.self) return this.#refute(claim, nowMs);
    if (!this.#isAdmitted(claim.nodeId)) return undefined;
    if (!supersedes(claim, this.#entries.get(claim.nodeId))) return undefined;
    this.#put(claim, nowMs);
    return claim;
  }

  /** Records direct contact with a member as an `alive` claim at the given incarnation. */
  recordContact(node: NodeId, incarnation: number, nowMs: number): Claim | undefined {
    const known = this.#entries.get(node);
    if (known?.status === "alive" && known.incarnation >= incarnation) return undefined;
    return this.applyClaim({ nodeId: node, status: "alive", incarnation }, nowMs);
  }

  /**
   * Records that `by` suspects a member at the given incarnation, by default the known one. Returns
   * the claim to broadcast if the suspicion is new.
   */
  suspect(
    node: NodeId,
    by: NodeId,
    nowMs: number,
    { incarnation, isGone = false, slowdown = 1 }: Partial<Omit<Claim, "nodeId" | "status">> = {},
  ): Claim | undefined {
    if (!this.#isAdmitted(node)) return undefined;
    const entry = this.#entries.get(node);
    const claimed = incarnation ?? entry?.incarnation ?? 0;
    if (entry !== undefined && claimed < entry.incarnation) return undefined;
    // A newer incarnation voids the suspicions of the older one.
    const isKnown = entry !== undefined && claimed === entry.incarnation;
    const known: MemberEntry = isKnown
      ? entry
      : {
          nodeId: node,
          status: "alive",
          incarnation: claimed,
          sinceMs: nowMs,
          suspectedBy: new Set(),
          isGone: false,
        };
    if (known.status === "failed" || known.status === "left") return undefined;
    const isNew = !known.suspectedBy.has(by);
    if (!isNew && (known.isGone || !isGone)) return undefined;
    const largestSlowdown = Math.max(slowdown, known.slowdown ?? 1);
    this.#entries.set(node, {
      ...known,
      ...(largestSlowdown > 1 && { slowdown: largestSlowdown }),
      status: "suspect",
      sinceMs: known.status === "suspect" ? known.sinceMs : nowMs,
      suspectedBy: new Set([...known.suspectedBy, by]),
      isGone: known.isGone || isGone,
    });
    if (!isNew) return undefined;
    const claim: Claim = { nodeId: node, status: "suspect", incarnation: known.incarnation };
    return slowdown > 1 ? { ...claim, slowdown } : claim;
  }

  /** Marks members failed whose suspicion has timed out. Returns the claims to broadcast. */
  expire(nowMs: number, bounds: SuspicionBounds): readonly Claim[] {
    const failed: Claim[] = [];
    const live = this.entries().filter(({ status }) => status === "alive" || status === "suspect");
    // A small cluster has fewer watchers, so expect no more confirmations than it can produce.
    const expected = Math.min(expectedConfirmations, countWatchers(live.length) - 1);
    for (const entry of this.byNode.values()) {
      if (entry.status !== "suspect" || (bounds.isGoneOnly === true && !entry.isGone)) continue;
      const confirmations = entry.suspectedBy.size - 1;
      const ownSlowdown = bounds.slowdown ?? 1;
      // Squared, because a refutation takes much more work than an ack, and a mistake here
      // replaces tasks. A slow member explains no refused connections.
      const stretch = Math.min(maxSlowdown, Math.max(entry.slowdown ?? 1, ownSlowdown) ** 2);
      const timeoutMs = entry.isGone
        ? bounds.goneMs * ownSlowdown
        : suspicionTimeoutMs(confirmations, bounds, expected) * stretch;
      if (nowMs - entry.sinceMs < timeoutMs) continue;
      const claim = toClaim({ ...entry, status: "failed" });
      this.#put(claim, nowMs);
      failed.push(claim);
    }
    return failed;
  }

  /** Marks this node as having left. */
  leave(nowMs: number): Claim {
    const claim = this.#ownClaim("left");
    this.#put(claim, nowMs);
    return claim;
  }

  #refute(claim: Claim, nowMs: number): Claim | undefined {
    const own = this.#entries.get(this.self);
    if (own?.status === "left" || claim.status === "alive") return undefined;
    if (claim.incarnation < this.#incarnation) return undefined;
    this.#incarnation = claim.incarnation + 1;
    // Persist first, so that no incarnation is reused after a crash.
    this.#saveIncarnation(this.#incarnation);
    const refutation = this.#ownClaim("alive");
    this.#put(refutation, nowMs);
    return refutation;
  }

  #ownClaim(status: MemberStatus): Claim {
    return { nodeId: this.self, status, incarnation: this.#incarnation };
  }

  #put(claim: Claim, nowMs: number): void {
    const known = this.#entries.get(claim.nodeId);
    this.#entries.set(claim.nodeId, {
      ...toClaim(claim),
      sinceMs: known?.status === claim.status ? known.sinceMs : nowMs,
      suspectedBy: new Set(),
      isGone: claim.status === "failed" && claim.isGone === true,
    });
  }
}
