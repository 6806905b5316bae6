// The limits of a node's saved logs, and which log is evicted first.

import type { StoredLog } from "./saved-log.ts";

export const retention = {
  maxAgeMs: 7 * 86_400_000,
  maxLinesPerLog: 10_000,
  /** Of text, before compression. */
  maxBytesPerLog: 2 * 2 ** 20,
  maxTotalBytes: 256 * 2 ** 20,
  /** Twice the reserve of blobs, so that logs give way before a deploy fails for lack of space. */
  reservedBytes: 512 * 2 ** 20,
} as const;

/** A small log counts as this large, so the byte limit also limits the number of files. */
const minChargedBytes = 64 * 2 ** 10;

export function chargedBytes(logs: readonly StoredLog[]): number {
  return logs.reduce((sum, { bytes }) => sum + Math.max(bytes, minChargedBytes), 0);
}

/**
 * Picks the oldest log of the largest service in the largest namespace. A noisy service thus evicts
 * its own logs, and a namespace gains nothing by having many services.
 */
export function pickEviction(logs: readonly StoredLog[]): StoredLog | undefined {
  const oldestFirst = logs.toSorted((a, b) => a.removedAtMs - b.removedAtMs);
  const ofNamespace = findLargestGroup(oldestFirst, ({ namespace }) => namespace.name);
  return findLargestGroup(ofNamespace, ({ task }) => task.service)[0];
}

function findLargestGroup(
  logs: readonly StoredLog[],
  keyOf: (log: StoredLog) => string,
): readonly StoredLog[] {
  const groups = [...Map.groupBy(logs, keyOf).values()];
  const sizes = groups.map(chargedBytes);
  return groups[sizes.indexOf(Math.max(...sizes))] ?? [];
}
