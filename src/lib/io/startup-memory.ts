import { flushCompileCache } from "node:module";

/** A larger heap is mostly cluster state, and collecting it would be a long pause. */
const maxHeapBytes = 64 * 2 ** 20;

/**
 * Frees what only loading the program needed. Loading grows V8's heap, and an idle process may
 * never allocate enough for the full collection that shrinks it.
 */
export function releaseStartupMemory(): void {
  // Otherwise the compile cache stays in memory, and is written only on a clean exit.
  flushCompileCache();
  if (!process.features.inspector || process.memoryUsage().heapUsed > maxHeapBytes) return;
  // A session within the process opens no port.
  const { Session } = process.getBuiltinModule("node:inspector");
  const session = new Session();
  session.connect();
  // V8 still uses the session during the callback.
  session.post("HeapProfiler.collectGarbage", () => setImmediate(() => session.disconnect()));
}
