/** Less than this is over before it has cost a collection. */
const bulkBytes = 8 * 2 ** 20;
const quietMs = 5_000;

let movedBytes = 0;
let quiet: NodeJS.Timeout | undefined;

/**
 * Lets the heap grow further while many bytes pass through this process. V8 counts buffers against
 * the few megabytes that it leaves a small and quiet heap, and so collects all of it some ninety
 * times for 500 MB: half of the CPU time of a transfer. With room they die young.
 */
export function noteMoved(bytes: number): void {
  if (movedBytes < bulkBytes && movedBytes + bytes >= bulkBytes) setGrowth(200);
  movedBytes += bytes;
  quiet ??= setTimeout(() => {
    if (movedBytes >= bulkBytes) setGrowth(0);
    movedBytes = 0;
  }, quietMs).unref();
  quiet.refresh();
}

/** Read after each full collection; with 0 V8 decides. */
function setGrowth(percent: number): void {
  process.getBuiltinModule("node:v8").setFlagsFromString(`--heap-growing-percent=${percent}`);
}
