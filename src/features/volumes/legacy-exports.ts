// Reads the scheduled exports of release 0.2, whose archives record no lineage.

/**
 * An archive that is older than its service may hold other data, so it gets a lineage of its own.
 * Any other gets none, and counts as its successor's.
 */
export function guessLegacyLineage(archiveMs: number, serviceMs: number): string | undefined {
  return archiveMs < serviceMs ? "unknown" : undefined;
}
