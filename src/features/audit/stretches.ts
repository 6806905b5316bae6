/** Entries of the log, both ends included. */
export type Stretch = { readonly from: number; readonly to: number };

/** What is still missing once somebody has given all but what he lacks himself. */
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
