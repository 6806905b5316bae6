import type { RevisionView } from "../../api/contract/index.ts";

/**
 * Returns the number under which a revision is still stored: a rollback copies it to a newer one.
 * `history` is newest first.
 */
export function findKeptRevision(history: readonly RevisionView[], requested: number): number {
  const copies = new Set([requested]);
  for (const { revision, source, status } of history.toReversed()) {
    if (source !== undefined && copies.has(source)) copies.add(revision);
    if (copies.has(revision) && status !== "forgotten") return revision;
  }
  return requested;
}
