import type { RevisionView } from "../../api/contract/index.ts";

/**
 * Returns the number under which a revision is still stored: a rollback copies it to a newer one.
 * `history` is newest first.
 */
export function keptAs(history: readonly RevisionView[], wanted: number): number {
  const alike = new Set([wanted]);
  for (const { revision, source, status } of history.toReversed()) {
    if (source !== undefined && alike.has(source)) alike.add(revision);
    if (alike.has(revision) && status !== "forgotten") return revision;
  }
  return wanted;
}
