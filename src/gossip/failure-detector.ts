// SWIM failure detection with Lifeguard's local health: direct pings, then indirect probes.

import { backoffMs, type Clock, type NodeId, type Random, randomBelow } from "../lib/index.ts";
import type { MemberEntry } from "./member-table.ts";
import type { GossipTiming } from "./presets.ts";
import { type IndirectProbeResult, isRefusal, type ProbeOptions } from "./prober.ts";
import { DelayHistory, slowdownHoldMs } from "./slowdown.ts";
import { selectNeighbours, selectWatchTargets } from "./watch-ring.ts";

/** Number of members that probe an unresponsive member on this node's behalf. */
const indirectProbeCount = 3;
/** Rounds after a local stall during which timeouts do not raise a suspicion. */
const graceRoundsAfterStall = 4;
/** Maximum backoff between pings to a failed member. */
const maxRetryMs = 5_000;
/** A connection with no traffic for this multiple of `silenceMs` is stalled, not just busy. */
const stalledAfterSilences = 5;
/** After this multiple of `silenceMs`, the replacement connection has failed too. */
const brokenAfterSilences = 7;
/** A timer that is late by this fraction of `silenceMs` shows that this node lacks CPU time. */
const lateTimerFraction = 1 / 6;
/** An ack that takes this fraction of the ping timeout shows that one of the two nodes does. */
const lateAckFraction = 1 / 2;

export type FailureDetectorOptions = {
  readonly self: NodeId;
  readonly timing: GossipTiming;
  readonly clock: Clock;
  readonly random: Random;
  /** The list should keep its identity until a member changes, which saves rebuilding the ring. */
  readonly members: () => readonly MemberEntry[];
  readonly isConnected: (node: NodeId) => boolean;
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
  readonly ping: (node: NodeId, options: ProbeOptions) => Promise<void>;
  /** Probes `target` through `helper`. Returns undefined if the helper does not respond either. */
  readonly indirectPing: (
    helper: NodeId,
    target: NodeId,
    options: ProbeOptions,
  ) => Promise<IndirectProbeResult | undefined>;
  /**
   * Called when direct and indirect probes both fail. `isGone` means that the host refused every
   * connection, so the process has exited. `slowdown` says how much longer than usual the member
   * may need to refute the suspicion.
   */
  readonly onUnresponsive: (
    node: NodeId,
    verdict: { readonly isGone: boolean; readonly slowdown: number },
  ) => void;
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
  /** How long the member took to respond to recent pings. */
  readonly ackDelays: DelayHistory;
  /** When the oldest ping without a response was sent. */
  unackedSinceMs: number | undefined;
  /** The larger of this node's and the member's slowdown, as of the last round. */
  slowdown: number;
  pingedMs: number;
  probedMs: number;
  /** Whether no helper responded to the last indirect probe. */
  wereHelpersSilent: boolean;
  /** The slowdown that the member has reported of itself, and when. */
  reported: { readonly slowdown: number; readonly atMs: number } | undefined;
};

/** What a round needs from the member list. */
type Ring = {
  readonly members: readonly MemberEntry[];
  readonly watched: ReadonlySet<NodeId>;
  readonly suspectable: ReadonlySet<NodeId>;
  readonly alive: ReadonlySet<NodeId>;
  /** The members that this node itself suspects. */
  readonly accused: ReadonlySet<NodeId>;
};

/**
 * Pings this node's successors on the hash ring every interval. After a timeout it probes them
 * indirectly, and suspects a member only if a helper confirms the failure. A node that is
 * partitioned or was itself paused suspects no member (Lifeguard's local health); a partitioned
 * node reports itself as isolated.
 *
 * While this node's timers or a member's acks are repeatedly late, it pings less often and waits
 * longer. Otherwise each late ack would cause probes and suspicions, which delay further acks.
 */
export class FailureDetector {
  readonly #options: FailureDetectorOptions;
  readonly #watches = new Map<NodeId, Watch>();
  #graceRoundsLeft = 0;
  #signal = AbortSignal.abort();
  #isIsolated = false;
  /** Last contact with any member. */
  #lastSeenMs: number;
  readonly #timerDelays: DelayHistory;
  #slowdown = 1;
  #ring: Ring | undefined;

  constructor(options: FailureDetectorOptions) {
    this.#options = options;
    this.#lastSeenMs = options.clock.monotonic();
    this.#timerDelays = new DelayHistory(lateTimerFraction * options.timing.silenceMs);
  }

  /** The factor by which this node stretches its intervals and timeouts for lack of CPU time. */
  get slowdown(): number {
    return this.#slowdown;
  }

  /** Records any message from the member as proof that it is alive. */
  recordContact(node: NodeId): void {
    this.#lastSeenMs = this.#options.clock.monotonic();
    const watch = this.#watches.get(node);
    if (watch !== undefined) {
      watch.lastSeenMs = this.#lastSeenMs;
      watch.isRefused = false;
      watch.unreachedSinceMs = undefined;
      if (watch.unackedSinceMs !== undefined)
        watch.ackDelays.record(watch.lastSeenMs - watch.unackedSinceMs, watch.lastSeenMs);
      watch.unackedSinceMs = undefined;
    }
    this.#setIsolated(false);
  }

  /** Records the slowdown that a member has reported of itself. */
  recordSlowdown(node: NodeId, slowdown = 1): void {
    const watch = this.#watches.get(node);
    if (watch !== undefined) watch.reported = { slowdown, atMs: this.#options.clock.monotonic() };
  }

  isWatching(node: NodeId): boolean {
    return this.#watches.has(node);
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
    const isBroken = ({ unreachedSinceMs, slowdown }: Watch) =>
      unreachedSinceMs !== undefined &&
      clock.monotonic() - unreachedSinceMs >= brokenAfterSilences * timing.silenceMs * slowdown;
    return [...this.#watches].filter(([, watch]) => isBroken(watch)).map(([node]) => node);
  }

  /** Runs until `signal` aborts; never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, timing, onTick } = this.#options;
    this.#signal = signal;
    const slackMs = timing.pingIntervalMs / 6;
    let dueMs = clock.monotonic();
    while (!signal.aborted) {
      const nowMs = clock.monotonic();
      this.#timerDelays.record(nowMs - dueMs - slackMs, nowMs);
      this.#slowdown = this.#timerDelays.slowdown(nowMs);
      const isLate = nowMs - dueMs > timing.pingIntervalMs / 2;
      if (isLate) this.#startGracePeriod();
      else if (this.#graceRoundsLeft > 0) this.#graceRoundsLeft -= 1;
      // Messages that arrived during a local stall are still unread and may hold a refutation.
      if (!isLate) onTick({ isGoneOnly: this.#graceRoundsLeft > 0 });
      this.#runRound(signal);
      dueMs = clock.monotonic() + timing.pingIntervalMs;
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
    if (this.#ring?.members !== present) this.#ring = buildRing(self, present);
    const { watched, suspectable, alive, accused } = this.#ring;
    for (const node of this.#watches.keys()) {
      if (watched.has(node)) continue;
      this.#watches.delete(node);
      onReleased(node);
    }
    const nowMs = clock.monotonic();
    // Include unwatched members: those that receive other traffic from this node do not ping it.
    for (const { nodeId } of present) {
      this.#lastSeenMs = Math.max(this.#lastSeenMs, lastContactMs(nodeId) ?? 0);
    }
    for (const node of watched) {
      const watch = this.#watches.get(node) ?? newWatch(nowMs, timing);
      this.#watches.set(node, watch);
      const contactMs = lastContactMs(node) ?? 0;
      watch.lastSeenMs = Math.max(watch.lastSeenMs, contactMs);
      // An indirect probe of a failed member would change nothing.
      watch.isSuspectable = suspectable.has(node);
      const isReached = contactMs > (watch.unreachedSinceMs ?? Infinity);
      if (isReached || !alive.has(node)) watch.unreachedSinceMs = undefined;
      const previousSlowdown = watch.slowdown;
      this.#updateSlowdown(watch, nowMs);
      if (alive.has(node) && this.#canSkipPing(node, watch)) continue;
      const isBackingOff = !watch.isSuspectable && nowMs < watch.nextPingMs;
      if (!isBackingOff && this.#isDue(watch, watch.pingedMs)) this.#ping(node, watch, signal);
      if (!watch.isSuspectable || this.#graceRoundsLeft > 0) continue;
      // Another probe could only repeat the suspicion, and would keep a slow member from refuting.
      if (accused.has(node)) continue;
      // When a slowdown ends, its long ping interval still explains the silence so far.
      const silenceMs = timing.silenceMs * Math.max(previousSlowdown, watch.slowdown);
      const isSilent = nowMs - watch.lastSeenMs > silenceMs;
      if (isSilent && this.#isDue(watch, watch.probedMs)) this.#probe(node, watch, signal);
    }
  }

  #updateSlowdown(watch: Watch, nowMs: number): void {
    if (!watch.isSuspectable) {
      // The time for which a member was down says nothing about its speed.
      watch.ackDelays.clear();
      watch.unackedSinceMs = undefined;
    }
    if (watch.reported && nowMs - watch.reported.atMs > slowdownHoldMs) watch.reported = undefined;
    const reported = watch.reported?.slowdown ?? 1;
    watch.slowdown = Math.max(this.#slowdown, reported, watch.ackDelays.slowdown(nowMs));
  }

  /** Whether to repeat a ping or probe in this round. A slowdown of 3 means every third round. */
  #isDue({ slowdown }: Watch, lastMs: number): boolean {
    const { clock, timing } = this.#options;
    // Half an interval less, because rounds are not exactly one interval apart.
    return slowdown === 1 || clock.monotonic() - lastMs >= (slowdown - 0.5) * timing.pingIntervalMs;
  }

  /**
   * Whether recent contact makes a ping redundant. When two nodes watch each other, one ping proves
   * both alive. The first ping is never skipped, because a refused connection proves an exit only
   * after an earlier ack.
   */
  #canSkipPing(node: NodeId, { lastSeenMs, hasAcked, slowdown }: Watch): boolean {
    const { clock, timing, hasOpenStream } = this.#options;
    if (this.#graceRoundsLeft > 0 || this.#isIsolated || !hasAcked) return false;
    const recentMs = timing.recentContactIntervals * timing.pingIntervalMs * slowdown;
    return clock.monotonic() - lastSeenMs < recentMs && hasOpenStream(node);
  }

  #ping(node: NodeId, watch: Watch, signal: AbortSignal): void {
    if (watch.isPinging || signal.aborted) return;
    watch.isPinging = true;
    watch.pingedMs = this.#options.clock.monotonic();
    // The first ack also waits for a connection, and perhaps for the member to start.
    if (watch.hasAcked) watch.unackedSinceMs ??= watch.pingedMs;
    this.#options
      .ping(node, { slowdown: watch.slowdown, signal })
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
          if (watch.isRefused) watch.unackedSinceMs = undefined;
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
    watch.probedMs = startedAtMs;
    this.#probeIndirectly(node, watch, signal)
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
        if (isUnreached && !wasSeen)
          this.#options.onUnresponsive(node, { isGone, slowdown: watch.slowdown });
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
    if (atMs - sinceMs < stalledAfterSilences * timing.silenceMs * watch.slowdown) return;
    watch.stalledMs = atMs;
    onStalled(node);
  }

  #hasLostAllContact(): boolean {
    const { clock, timing } = this.#options;
    // Slow members are pinged less often, so contact is rare if all watched ones are slow.
    const slowdown = Math.min(...this.#watches.values().map((watch) => watch.slowdown));
    return clock.monotonic() - this.#lastSeenMs > timing.silenceMs * slowdown;
  }

  /** Returns undefined if no helper responds, which suggests that this node is partitioned. */
  async #probeIndirectly(
    node: NodeId,
    watch: Watch,
    signal: AbortSignal,
  ): Promise<IndirectProbeResult | undefined> {
    const helpers = this.#selectHelpers(node, watch);
    // Without helpers, the result of the direct ping decides.
    if (helpers.length === 0) return watch.isRefused ? "refused" : "unresponsive";
    const options = { slowdown: watch.slowdown, signal };
    const results = await Promise.all(
      helpers.map((helper) => this.#options.indirectPing(helper, node, options)),
    );
    watch.wereHelpersSilent = results.every((result) => result === undefined);
    if (results.includes("acked")) return "acked";
    if (results.includes("unresponsive")) return "unresponsive";
    return results.includes("refused") ? "refused" : undefined;
  }

  /**
   * Prefers helpers that are connected to the member, and then those connected to this node. A new
   * connection costs far more than the probe, and the member may be silent for lack of CPU time.
   */
  #selectHelpers(node: NodeId, { wereHelpersSilent }: Watch): readonly NodeId[] {
    const { self, members, isConnected, random } = this.#options;
    const { alive, suspectable } = buildRing(self, members());
    const candidates = [...alive].filter((helper) => helper !== node && helper !== self).sort();
    const neighbours = selectNeighbours(node, suspectable);
    const costOf = (helper: NodeId) => {
      // The preferred helpers may all be on the other side of a partition.
      if (wereHelpersSilent) return 0;
      return (neighbours.has(helper) ? 0 : 2) + (isConnected(helper) ? 0 : 1);
    };
    const shuffled: NodeId[] = [];
    while (candidates.length > 0) {
      shuffled.push(...candidates.splice(randomBelow(random, candidates.length), 1));
    }
    return shuffled.sort((a, b) => costOf(a) - costOf(b)).slice(0, indirectProbeCount);
  }
}

function buildRing(self: NodeId, members: readonly MemberEntry[]): Ring {
  const idsOf = (list: readonly MemberEntry[]) => list.map(({ nodeId }) => nodeId);
  // Members that have failed or left are still pinged, since they may return. Their own targets
  // pass to their neighbours on the ring.
  const running = members.filter(({ status }) => status !== "failed" && status !== "left");
  return {
    members,
    watched: new Set([
      ...selectWatchTargets(self, idsOf(running)),
      ...selectWatchTargets(self, idsOf(members)),
    ]),
    suspectable: new Set(idsOf(running)),
    alive: new Set(idsOf(members.filter(({ status }) => status === "alive"))),
    accused: new Set(idsOf(members.filter(({ suspectedBy }) => suspectedBy.has(self)))),
  };
}

function newWatch(nowMs: number, timing: GossipTiming): Watch {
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
    ackDelays: new DelayHistory(lateAckFraction * timing.pingTimeoutMs),
    unackedSinceMs: undefined,
    slowdown: 1,
    pingedMs: Number.NEGATIVE_INFINITY,
    probedMs: Number.NEGATIVE_INFINITY,
    wereHelpersSilent: false,
    reported: undefined,
  };
}
