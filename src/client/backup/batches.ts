/** Size limit for the items in one request, well below that of a Raft log entry. */
const maxBatchBytes = 512 * 1024;

export function splitIntoBatches<T>(items: readonly T[], maxLength = Infinity): readonly T[][] {
  const batches: T[][] = [];
  let bytes = Number.POSITIVE_INFINITY;
  for (const item of items) {
    const size = Buffer.byteLength(JSON.stringify(item));
    if (bytes + size > maxBatchBytes || batches.at(-1)?.length === maxLength) {
      batches.push([]);
      bytes = 0;
    }
    batches.at(-1)?.push(item);
    bytes += size;
  }
  return batches;
}
