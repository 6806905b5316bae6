import type { Clock } from "../index.ts";

const intervalMs = 20_000;

/**
 * Periodically returns freed memory to the kernel, until `signal` aborts. On its own glibc releases
 * only the top of its heap, so the daemon would stay at its peak size.
 */
export async function returnFreedMemory(clock: Clock, signal: AbortSignal): Promise<void> {
  const pause = () =>
    clock.sleep(intervalMs, { slackMs: intervalMs / 10, signal }).catch(() => undefined);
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
    // Not glibc, or a Node without this experimental module.
    return undefined;
  }
}
