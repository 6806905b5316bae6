import type { RevisionView } from "../../api/contract/index.ts";

/** A revision that came back may be kept under a newer number only. `history` has the newest first. */
export function keptAs(history: readonly RevisionView[], wanted: number): number {
  const alike = new Set([wanted]);
  for (const { revision, source, status } of history.toReversed()) {
    if (source !== undefined && alike.has(source)) alike.add(revision);
    if (alike.has(revision) && status !== "forgotten") return revision;
  }
  return wanted;
}
