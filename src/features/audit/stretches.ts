/** An inclusive range of Raft log indexes. */
export type Stretch = { readonly from: number; readonly to: number };

/** Returns the ranges that are still missing after copying from a peer that lacks `lacked`. */
export function narrowed(missing: readonly Stretch[], lacked: readonly Stretch[]): Stretch[] {
  return missing
    .flatMap((each) =>
      lacked.map(({ from, to }) => ({
        from: Math.max(from, each.from),
        to: Math.min(to, each.to),
      })),
    )
    .filter(({ from, to }) => from <= to);
}
