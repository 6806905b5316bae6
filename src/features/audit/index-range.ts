/** An inclusive range of Raft log indexes. */
export type IndexRange = { readonly from: number; readonly to: number };

/** Returns the ranges that are still missing after copying from a peer that lacks `lacked`. */
export function intersectRanges(
  missing: readonly IndexRange[],
  lacked: readonly IndexRange[],
): IndexRange[] {
  return missing
    .flatMap((each) =>
      lacked.map(({ from, to }) => ({
        from: Math.max(from, each.from),
        to: Math.min(to, each.to),
      })),
    )
    .filter(({ from, to }) => from <= to);
}
