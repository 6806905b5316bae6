/** Raft timing in ticks. The election timeout is random, between one and two `electionTicks`. */
export type RaftTiming = {
  readonly tickMs: number;
  readonly heartbeatTicks: number;
  /** Also the timeout of check-quorum and of a leadership transfer. */
  readonly electionTicks: number;
};

/** Returns the minimum election timeout. */
export function minElectionTimeoutMs({ tickMs, electionTicks }: RaftTiming): number {
  return tickMs * electionTicks;
}

/**
 * Timing presets.
 *
 * - `lan`: heartbeat 500 ms, election 1.2 to 2.4 s. For nodes at one site.
 * - `local`: heartbeat 50 ms, election 300 to 600 ms. For several nodes on one host.
 * - `wan`: heartbeat 500 ms, election 5 to 10 s. For latencies up to half a second.
 *
 * Heartbeats are infrequent because they are most of an idle node's cost. Idle ticks are free.
 */
export const raftTimings = {
  lan: { tickMs: 100, heartbeatTicks: 5, electionTicks: 12 },
  local: { tickMs: 25, heartbeatTicks: 2, electionTicks: 12 },
  wan: { tickMs: 100, heartbeatTicks: 5, electionTicks: 50 },
} as const satisfies Record<string, RaftTiming>;

/** Size limits on what the core buffers and sends. */
export type RaftLimits = {
  /** Size of one append message. A single larger entry is still sent. */
  readonly messageBytes: number;
  /** Unacknowledged appends per member. */
  readonly inFlight: { readonly messages: number; readonly bytes: number };
  /** Total size of uncommitted proposals. */
  readonly uncommittedBytes: number;
  /** Size of one batch of entries to apply. */
  readonly applyBytes: number;
};

const mebibyte = 2 ** 20;

export const defaultRaftLimits: RaftLimits = {
  messageBytes: mebibyte,
  inFlight: { messages: 128, bytes: 8 * mebibyte },
  uncommittedBytes: 16 * mebibyte,
  applyBytes: mebibyte,
};
