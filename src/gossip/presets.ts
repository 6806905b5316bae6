/** Gossip intervals and timeouts, which trade detection speed against false positives. */
export type GossipTiming = {
  /** Interval between pings to a watched member. */
  readonly pingIntervalMs: number;
  /**
   * A member that was seen within this many ping intervals is not pinged. Below 1, the ack of one
   * ping does not suppress the next; above 0.5, Raft's heartbeats suppress them all. At 1.5, a member
   * is pinged every second round, which `silenceMs` must allow for.
   */
  readonly recentContactIntervals: number;
  /** Timeout of one ping. */
  readonly pingTimeoutMs: number;
  /** Time without contact after which a watched member is probed indirectly. */
  readonly silenceMs: number;
  /** Timeout of the helper's ping. `indirectTimeoutMs` covers the whole indirect probe. */
  readonly helperPingTimeoutMs: number;
  readonly indirectTimeoutMs: number;
  /** Time from suspect to failed. Confirmations by other watchers lower it to the minimum. */
  readonly suspicionMaxMs: number;
  readonly suspicionMinMs: number;
  /** Time from suspect to failed if the host refused every probe. */
  readonly suspicionGoneMs: number;
  /** Changes to the local record within this window are sent as one. */
  readonly coalesceMs: number;
  /** Interval between anti-entropy syncs with a random member. */
  readonly syncIntervalMs: number;
};

const lan: GossipTiming = {
  pingIntervalMs: 1_000,
  recentContactIntervals: 0.6,
  pingTimeoutMs: 1_000,
  silenceMs: 1_600,
  helperPingTimeoutMs: 600,
  indirectTimeoutMs: 1_000,
  suspicionMaxMs: 8_000,
  suspicionMinMs: 2_700,
  suspicionGoneMs: 1_500,
  coalesceMs: 50,
  syncIntervalMs: 30_000,
};

/**
 * Timing presets. `lan`: one site. `local`: several nodes on one host. `wan`: lossy links with up
 * to half a second of latency.
 */
export const gossipTimings = {
  lan,
  wan: {
    ...lan,
    pingIntervalMs: 1_000,
    // Pings are about half of an idle node's work, and the long silence leaves room for fewer.
    recentContactIntervals: 1.5,
    pingTimeoutMs: 3_000,
    silenceMs: 3_500,
    helperPingTimeoutMs: 2_000,
    indirectTimeoutMs: 3_000,
    suspicionMaxMs: 24_000,
    suspicionMinMs: 12_000,
    suspicionGoneMs: 6_000,
    coalesceMs: 100,
    syncIntervalMs: 60_000,
  },
  local: {
    ...lan,
    pingIntervalMs: 250,
    silenceMs: 1_500,
    suspicionMaxMs: 3_000,
    suspicionMinMs: 2_000,
    suspicionGoneMs: 1_000,
  },
} as const satisfies Record<string, GossipTiming>;
