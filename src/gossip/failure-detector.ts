// SWIM failure detection with Lifeguard's local health: direct pings, then indirect probes.

import { backoffMs, type Clock, type NodeId, type Random, randomBelow } from "../lib/index.ts";
import type { MemberEntry } from "./member-table.ts";
import type { GossipTiming } from "./presets.ts";
import { type IndirectProbeResult, isRefusal } from "./prober.ts";
import { selectWatchTargets } from "./watch-ring.ts";

/** Number of members that probe an unresponsive member on this node's behalf. */
const indirectProbeCount = 3;
/** Rounds after a local stall during which timeouts do not raise a suspicion. */
const graceRoundsAfterStall = 4;
/**
 * A member seen within this fraction of the ping interval is not pinged. It exceeds one half
 * because Raft heartbeats arrive twice per interval. It is below the shortest interval, so that the
 * ack of the last ping does not suppress the next one.
 */
const recentContactFraction = 0.6;
/** Maximum backoff between pings to a failed member. */
const maxRetryMs = 5_000;
/** A connection with no traffic for this multiple of `silenceMs` is stalled, not just busy. */
const stalledAfterSilences = 5;
/** After this multiple of `silenceMs`, the replacement connection has failed too. */
const brokenAfterSilences = 7;

export type FailureDetectorOptions = {
  readonly self: NodeId;
  readonly timing: GossipTiming;
  readonly clock: Clock;
  readonly random: Random;
  readonly members: () => readonly MemberEntry[];
  /**
   * Time of the last contact that was not reported through {@link FailureDetector.recordContact}.
   */
  readonly lastContactMs: (node: NodeId) => number | undefined;
  /**
   * Whether a stream is open, so that a process exit triggers {@link
   * FailureDetector.onStreamBroken}.
   */
  readonly hasOpenStream: (node: NodeId) => boolean;
  /** Rejects if the member does not respond. */
  readonly ping: (node: NodeId, signal: AbortSignal) => Promise<void>;
  /** Probes `target` through `helper`. Returns undefined if the helper does not respond either. */
  readonly indirectPing: (
    helper: NodeId,
    target: NodeId,
    signal: AbortSignal,
  ) => Promise<IndirectProbeResult | undefined>;
  /**
   * Called when direct and indirect probes both fail. `isGone` means that the host refused every
   * connection, so the process has exited.
   */
  readonly onUnresponsive: (node: NodeId, isGone: boolean) => void;
  /** Called with true when no member responds, helpers included, and with false once one does. */
  readonly onIsolated: (isIsolated: boolean) => void;
  /** Called repeatedly while a member stays reachable only through other members. */
  readonly onStalled: (node: NodeId) => void;
  /** Called when the member is no longer watched. */
  readonly onReleased: (node: NodeId) => void;
  /**
   * Called each round to expire suspicions. During the grace period after a local stall, only those
   * based on refused connections may expire.
   */
  readonly onTick: (options: { readonly isGoneOnly: boolean }) => void;
};

type Watch = {
  lastSeenMs: number;
  isPinging: boolean;
  isProbing: boolean;
  /** Whether the last ping was refused instead of timing out. */
  isRefused: boolean;
  /** Whether the member has ever acknowledged a ping from this node. */
  hasAcked: boolean;
  /** False once the member is marked failed, which stops indirect probes. */
  isSuspectable: boolean;
  /** When a broken stream last triggered an immediate ping. */
  lastBreakPingMs: number;
  failures: number;
  nextPingMs: number;
  /** When the member became reachable only through others. */
  unreachedSinceMs: number | undefined;
  /** When `onStalled` was last called. */
  stalledMs: number;
};

/**
 * Pings this node's successors on the hash ring every interval. After a timeout it probes them
 * indirectly, and suspects a member only if a helper confirms the failure. A node that is
 * partitioned or was itself paused suspects no member (Lifeguard's local health); a partitioned
 * node reports itself as isolated.
 */
export class FailureDetector {
  readonly #options: FailureDetectorOptions;
  readonly #watches = new Map<NodeId, Watch>();
  #graceRoundsLeft = 0;
  #signal = AbortSignal.abort();
  #isIsolated = false;
  /** Last contact with any member. */
  #lastSeenMs: number;

  constructor(options: FailureDetectorOptions) {
    this.#options = options;
    this.#lastSeenMs = options.clock.monotonic();
  }

  /** Records any message from the member as proof that it is alive. */
  recordContact(node: NodeId): void {
    this.#lastSeenMs = this.#options.clock.monotonic();
    const watch = this.#watches.get(node);
    if (watch !== undefined) {
      watch.lastSeenMs = this.#lastSeenMs;
      watch.isRefused = false;
      watch.unreachedSinceMs = undefined;
    }
    this.#setIsolated(false);
  }

  /**
   * Pings a member immediately, since a broken stream may mean that its process exited. Limited to
   * once per interval for a flapping connection.
   */
  onStreamBroken(node: NodeId): void {
    const { clock, timing } = this.#options;
    const watch = this.#watches.get(node);
    const nowMs = clock.monotonic();
    if (watch === undefined || nowMs - watch.lastBreakPingMs < timing.pingIntervalMs) return;
    watch.lastBreakPingMs = nowMs;
    this.#ping(node, watch, this.#signal);
  }

  /**
   * Lists watched members that have long been reachable only through others. For diagnostics only.
   */
  unreached(): readonly NodeId[] {
    const { clock, timing } = this.#options;
    const untilMs = clock.monotonic() - brokenAfterSilences * timing.silenceMs;
    return [...this.#watches]
      .filter(([, { unreachedSinceMs }]) => (unreachedSinceMs ?? Infinity) <= untilMs)
      .map(([node]) => node);
  }

  /** Runs until `signal` aborts; never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, timing, onTick } = this.#options;
    this.#signal = signal;
    let dueMs = clock.monotonic();
    while (!signal.aborted) {
      const isLate = clock.monotonic() - dueMs > timing.pingIntervalMs / 2;
      if (isLate) this.#startGracePeriod();
      else if (this.#graceRoundsLeft > 0) this.#graceRoundsLeft -= 1;
      // Messages that arrived during a local stall are still unread and may hold a refutation.
      if (!isLate) onTick({ isGoneOnly: this.#graceRoundsLeft > 0 });
      this.#runRound(signal);
      dueMs = clock.monotonic() + timing.pingIntervalMs;
      const slackMs = timing.pingIntervalMs / 6;
      await clock.sleep(timing.pingIntervalMs, { slackMs, signal }).catch(() => undefined);
    }
  }

  #setIsolated(isIsolated: boolean): void {
    if (isIsolated === this.#isIsolated) return;
    this.#isIsolated = isIsolated;
    this.#options.onIsolated(isIsolated);
  }

  /** Resets all contact times after a local stall, which may have caused the timeouts. */
  #startGracePeriod(): void {
    this.#graceRoundsLeft = graceRoundsAfterStall;
    const nowMs = this.#options.clock.monotonic();
    this.#lastSeenMs = nowMs;
    for (const watch of this.#watches.values()) watch.lastSeenMs = nowMs;
  }

  #runRound(signal: AbortSignal): void {
    const { self, members, lastContactMs, clock, timing, onReleased } = this.#options;
    const present = members();
    const idsOf = (list: readonly MemberEntry[]) => list.map(({ nodeId }) => nodeId);
    // Members that have failed or left are still pinged, since they may return. Their own targets
    // pass to their neighbours on the ring.
    const running = present.filter(({ status }) => status !== "failed" && status !== "left");
    const suspectable = new Set(idsOf(running));
    const watched = new Set([
      ...selectWatchTargets(self, idsOf(running)),
      ...selectWatchTargets(self, idsOf(present)),
    ]);
    for (const node of this.#watches.keys()) {
      if (watched.has(node)) continue;
      this.#watches.delete(node);
      onReleased(node);
    }
    const alive = new Set(idsOf(present.filter(({ status }) => status === "alive")));
    const nowMs = clock.monotonic();
    // Include unwatched members: those that receive other traffic from this node do not ping it.
    for (const { nodeId } of present) {
      this.#lastSeenMs = Math.max(this.#lastSeenMs, lastContactMs(nodeId) ?? 0);
    }
    for (const node of watched) {
      const watch = this.#watches.get(node) ?? newWatch(nowMs);
      this.#watches.set(node, watch);
      const contactMs = lastContactMs(node) ?? 0;
      watch.lastSeenMs = Math.max(watch.lastSeenMs, contactMs);
      // An indirect probe of a failed member would change nothing.
      watch.isSuspectable = suspectable.has(node);
      const isReached = contactMs > (watch.unreachedSinceMs ?? Infinity);
      if (isReached || !alive.has(node)) watch.unreachedSinceMs = undefined;
      if (alive.has(node) && this.#canSkipPing(node, watch)) continue;
      if (watch.isSuspectable || nowMs >= watch.nextPingMs) this.#ping(node, watch, signal);
      if (!watch.isSuspectable || this.#graceRoundsLeft > 0) continue;
      if (nowMs - watch.lastSeenMs > timing.silenceMs) this.#probe(node, watch, signal);
    }
  }

  /**
   * Whether recent contact makes a ping redundant. When two nodes watch each other, one ping proves
   * both alive. The first ping is never skipped, because a refused connection proves an exit only
   * after an earlier ack.
   */
  #canSkipPing(node: NodeId, { lastSeenMs, hasAcked }: Watch): boolean {
    const { clock, timing, hasOpenStream } = this.#options;
    if (this.#graceRoundsLeft > 0 || this.#isIsolated || !hasAcked) return false;
    const recentMs = recentContactFraction * timing.pingIntervalMs;
    return clock.monotonic() - lastSeenMs < recentMs && hasOpenStream(node);
  }

  #ping(node: NodeId, watch: Watch, signal: AbortSignal): void {
    if (watch.isPinging || signal.aborted) return;
    watch.isPinging = true;
    this.#options
      .ping(node, signal)
      .then(
        () => {
          watch.failures = 0;
          watch.hasAcked = true;
        },
        // Acks are recorded where they are read, and most failures surface as timeouts. A refusal
        // suggests that the process exited, so probe indirectly at once. This also applies after a
        // local stall, which can explain a timeout but not a refusal.
        (error: unknown) => {
          watch.isRefused = isRefusal(error);
          this.#backOff(watch);
          const mayProbe = watch.isSuspectable && !signal.aborted;
          if (watch.isRefused && mayProbe) this.#probe(node, watch, signal);
        },
      )
      .finally(() => {
        watch.isPinging = false;
      });
  }

  /** Backs off pings to a failed member, which announces its own return. */
  #backOff(watch: Watch): void {
    const { clock, timing, random } = this.#options;
    const pauseMs = backoffMs(watch.failures, {
      initialMs: timing.pingIntervalMs,
      maxMs: maxRetryMs,
    });
    watch.failures += 1;
    watch.nextPingMs = clock.monotonic() + pauseMs * (0.5 + random.next() / 2);
  }

  #probe(node: NodeId, watch: Watch, signal: AbortSignal): void {
    if (watch.isProbing) return;
    watch.isProbing = true;
    const startedAtMs = this.#options.clock.monotonic();
    this.#probeIndirectly(node, signal)
      .then((result) => {
        if (signal.aborted) return;
        if (result !== "acked") watch.unreachedSinceMs = undefined;
        else if (watch.lastSeenMs <= startedAtMs) this.#recordUnreached(node, watch, startedAtMs);
        if (result === "acked") watch.lastSeenMs = this.#options.clock.monotonic();
        const wasSeen = watch.lastSeenMs > startedAtMs;
        const isUnreached = result === "unresponsive" || result === "refused";
        // Members also refuse a new node that they do not know yet. A refusal therefore proves an
        // exit only if the member has accepted this node before.
        const isGone = result === "refused" && watch.isRefused && watch.hasAcked;
        if (this.#graceRoundsLeft > 0 && !isGone) return;
        if (isUnreached && !wasSeen) this.#options.onUnresponsive(node, isGone);
        // A lost response from a helper does not mean isolation while other traffic arrives.
        if (result === undefined && !wasSeen && this.#hasLostAllContact()) this.#setIsolated(true);
      })
      .finally(() => {
        watch.isProbing = false;
      })
      .catch(() => undefined);
  }

  #recordUnreached(node: NodeId, watch: Watch, atMs: number): void {
    const { timing, onStalled } = this.#options;
    watch.unreachedSinceMs ??= atMs;
    const sinceMs = Math.max(watch.unreachedSinceMs, watch.stalledMs);
    if (atMs - sinceMs < stalledAfterSilences * timing.silenceMs) return;
    watch.stalledMs = atMs;
    onStalled(node);
  }

  #hasLostAllContact(): boolean {
    const { clock, timing } = this.#options;
    return clock.monotonic() - this.#lastSeenMs > timing.silenceMs;
  }

  /** Returns undefined if no helper responds, which suggests that this node is partitioned. */
  async #probeIndirectly(
    node: NodeId,
    signal: AbortSignal,
  ): Promise<IndirectProbeResult | undefined> {
    const { self, members, random, indirectPing } = this.#options;
    const candidates = members()
      .filter(({ nodeId, status }) => status === "alive" && nodeId !== node && nodeId !== self)
      .map(({ nodeId }) => nodeId)
      .sort();
    // Without helpers, the result of the direct ping decides.
    if (candidates.length === 0)
      return this.#watches.get(node)?.isRefused ? "refused" : "unresponsive";
    const chosen: NodeId[] = [];
    while (chosen.length < indirectProbeCount && candidates.length > 0) {
      chosen.push(...candidates.splice(randomBelow(random, candidates.length), 1));
    }
    const results = await Promise.all(chosen.map((helper) => indirectPing(helper, node, signal)));
    if (results.includes("acked")) return "acked";
    if (results.includes("unresponsive")) return "unresponsive";
    return results.includes("refused") ? "refused" : undefined;
  }
}

function newWatch(nowMs: number): Watch {
  return {
    lastSeenMs: nowMs,
    isPinging: false,
    isProbing: false,
    isRefused: false,
    hasAcked: false,
    isSuspectable: true,
    lastBreakPingMs: Number.NEGATIVE_INFINITY,
    failures: 0,
    nextPingMs: nowMs,
    unreachedSinceMs: undefined,
    stalledMs: Number.NEGATIVE_INFINITY,
  };
}
