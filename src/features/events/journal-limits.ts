/** Retention and buffer limits of a node's event journal. */
export type JournalLimits = {
  /** A file is rotated at this size. */
  readonly fileBytes: number;
  /** Beyond this, the oldest files are deleted regardless of age. */
  readonly maxFiles: number;
  readonly maxEvents: number;
  /** Older files are deleted, except the active one. */
  readonly retentionMs: number;
  /** The size of the write queue. Events beyond it are dropped and counted. */
  readonly maxQueuedBytes: number;
  /** How many recent events are cached in memory. */
  readonly recentEvents: number;
  /** How many gaps are tracked. The newest are kept. */
  readonly maxGaps: number;
};

export const defaultJournalLimits: JournalLimits = {
  fileBytes: 2 ** 20,
  maxFiles: 32,
  maxEvents: 100_000,
  retentionMs: 3 * 86_400_000,
  maxQueuedBytes: 4 * 2 ** 20,
  recentEvents: 2_000,
  maxGaps: 32,
};

/** An inclusive range of Raft indexes whose events this node lacks. */
export type JournalGap = { readonly from: number; readonly to: number; readonly atMs: number };

export type JournalFile = {
  readonly number: number;
  bytes: number;
  events: number;
  /** Wall-clock time of the newest event, or 0 if there is none. */
  newestMs: number;
};

/** Returns the oldest files that exceed the limits, never the active one. */
export function filesToDrop(
  files: readonly JournalFile[],
  limits: JournalLimits,
  now: number,
): readonly JournalFile[] {
  const dropped: JournalFile[] = [];
  let events = files.reduce((sum, file) => sum + file.events, 0);
  let count = files.length;
  for (const file of files.slice(0, -1)) {
    const isOverLimit = count > limits.maxFiles || events > limits.maxEvents;
    if (!isOverLimit && file.newestMs >= now - limits.retentionMs) break;
    dropped.push(file);
    events -= file.events;
    count -= 1;
  }
  return dropped;
}
