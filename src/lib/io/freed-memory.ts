import type { Clock } from "../index.ts";

const everyMs = 20_000;

/**
 * Hands what this process has freed back to the kernel, until `signal` aborts. By itself glibc
 * returns only the top of its heap, so a daemon would stay as large as in its busiest moment.
 */
export async function returnFreedMemory(clock: Clock, signal: AbortSignal): Promise<void> {
  const pause = () =>
    clock.sleep(everyMs, { slackMs: everyMs / 10, signal }).catch(() => undefined);
  const trim = findTrim();
  while (trim !== undefined && !signal.aborted) {
    trim(0n);
    await pause();
  }
}

function findTrim(): ((keptBytes: bigint) => unknown) | undefined {
  try {
    return process
      .getBuiltinModule("node:ffi")
      .dlopen("libc.so.6")
      .lib.getFunction("malloc_trim", { arguments: ["uint64"], return: "int32" });
  } catch {
    // Another C library, or a Node without this experimental module: the memory stays.
    return undefined;
  }
}
